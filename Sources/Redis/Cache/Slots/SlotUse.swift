/// The slots that a command may touch.
package struct SlotUse: Equatable, Sendable {
    /// From the lowest to the highest slot of the keys that it names.
    package private(set) var slots: ClosedRange<Int>?
    /// It also concerns keys that it does not name, or what every shard keeps.
    package private(set) var isUnbounded = false

    /// - Parameter command: in canonical form. A transaction includes its watched keys.
    package init(of command: UnsafeRawBufferPointer) {
        guard var reader = CommandReader(command), let id = reader.id else { return }
        guard id == .exec || id == .trial else {
            self.add(reader)
            return
        }
        if id == .exec, let head = reader.next(), head.count == 4 {
            for _ in 0..<UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)) {
                guard let watch = reader.next() else { break }
                self.add(key: UnsafeRawBufferPointer(rebasing: watch.dropFirst(8)))
            }
        }
        while let inner = reader.next().flatMap({ CommandReader($0) }) { self.add(inner) }
    }

    package var isCrossing: Bool { self.isUnbounded || self.slots?.lowerBound != self.slots?.upperBound }

    private mutating func add(_ command: CommandReader) {
        var reader = command
        switch reader.id {
        case nil: break
        case .keys, .scan, .randomkey, .dbsize, .flushdb, .flushall, .swapdb, .script, .function, .setting,
            .subscriptions, .attach:
            self.isUnbounded = true
        case let id? where CommandTable.spec(id).hasOneKey:
            if let key = reader.next() { self.add(key: key) }
        case let id?:
            let (spec, arguments) = (CommandTable.spec(id), reader.remainingArguments)
            for place in spec.keyPlaces(arguments.count, { arguments[$0] }) { self.add(key: arguments[place]) }
            if spec.keyPattern(arguments.count, { arguments[$0] }) != nil { self.isUnbounded = true }
        }
    }

    private mutating func add(key: UnsafeRawBufferPointer) {
        let slot = HashSlot.of(key)
        self.slots = min(slot, self.slots?.lowerBound ?? slot)...max(slot, self.slots?.upperBound ?? slot)
    }
}

extension CommandReader {
    package var remainingArguments: [UnsafeRawBufferPointer] {
        var (reader, arguments) = (self, [UnsafeRawBufferPointer]())
        while let argument = reader.next() { arguments.append(argument) }
        return arguments
    }
}
