/// A command that waits if it finds nothing, taken apart. It points into the command's bytes.
package struct BlockingCommand {
    /// With more keys, or more bytes in the names of their lines, a client stands in no line.
    private static let maxLines = 256
    private static let maxLineNameBytes = 32 << 10

    private let id: CommandID
    private let database: Int
    private let words: [UnsafeRawBufferPointer]
    /// Where the keys that it waits for are among `words`.
    private let keyPlaces: Range<Int>
    /// How long it waits; 0 is for ever.
    package let seconds: Double
    /// What its node has put after the last argument.
    let claim: WaitingClaim?
    /// The command as its client sent it, without the claim.
    let plain: UnsafeRawBufferPointer

    /// Nil for a command that does not wait, which includes one whose timeout or number of keys is wrong.
    package init?(_ command: UnsafeRawBufferPointer) {
        guard var reader = CommandReader(command), let id = reader.id, id.blocks else { return nil }
        var words: [UnsafeRawBufferPointer] = []
        while let word = reader.next() { words.append(word) }
        let isRead = id == .xread || id == .xreadgroup
        guard let wait = isRead ? Self.wait(ofRead: words) : Self.wait(ofPop: id, words) else { return nil }
        self.id = id
        self.database = reader.database
        self.words = words
        self.keyPlaces = wait.keys
        self.seconds = wait.seconds
        self.claim = reader.trailer.flatMap { WaitingClaim($0) }
        let claimBytes = self.claim == nil ? 0 : reader.trailer?.count ?? 0
        self.plain = UnsafeRawBufferPointer(rebasing: command.dropLast(claimBytes))
    }

    private typealias Wait = (keys: Range<Int>, seconds: Double)

    private static func wait(ofRead words: [UnsafeRawBufferPointer]) -> Wait? {
        guard let streams = CommandSpec.place(ofStreamOption: "streams", words.count, { words[$0] }),
            let block = CommandSpec.place(ofStreamOption: "block", words.count, { words[$0] }),
            let milliseconds = integer(words[block + 1]), milliseconds >= 0
        else { return nil }
        let first = streams + 1
        return (first..<first + (words.count - first) / 2, Double(milliseconds) / 1000)
    }

    private static func wait(ofPop id: CommandID, _ words: [UnsafeRawBufferPointer]) -> Wait? {
        let countsKeys = id == .blmpop || id == .bzmpop
        let timeout = countsKeys ? 0 : words.count - 1
        guard words.count > 1, let seconds = CacheMachine.seconds(words[timeout]), seconds >= 0 else { return nil }
        if id == .blmove || id == .brpoplpush { return (0..<1, seconds) }
        guard countsKeys else { return (0..<timeout, seconds) }
        guard let count = integer(words[1]), count > 0, count <= words.count - 2 else { return nil }
        return (2..<2 + Int(count), seconds)
    }

    /// In the command's order. A key may come twice.
    package var keys: [DatabaseKey] {
        self.words[self.keyPlaces].map { DatabaseKey(database: self.database, key: Array($0)) }
    }

    /// Nil for XREAD, which takes nothing away.
    package var source: ElementSource? {
        switch self.id {
        case .xread: nil
        case .xreadgroup: .group(self.streamOption("group").map { Array($0) } ?? [])
        case .bzpopmin, .bzpopmax, .bzmpop: .sortedSet
        default: .list
        }
    }

    /// The most elements that it takes from one key. Nil if its client stands in no line.
    package var demand: UInt32? {
        guard self.fitsIntoLines else { return nil }
        switch self.id {
        case .xread:
            return nil
        case .xreadgroup:
            // With any other ID it reads the consumer's own history, and is answered at once.
            let ids = self.words[self.keyPlaces.upperBound...]
            guard ids.count == self.keyPlaces.count, ids.allSatisfy({ $0.elementsEqual(">".utf8) }) else { return nil }
            let count = self.streamOption("count").flatMap(integer) ?? 0
            return count > 0 ? UInt32(clamping: count) : .max
        case .blmpop, .bzmpop:
            // The keys are followed by the end to pop from, the word COUNT, and the count.
            let count = self.words.dropFirst(self.keyPlaces.upperBound + 2).first.flatMap(integer) ?? 1
            return UInt32(clamping: max(count, 1))
        default:
            return 1
        }
    }

    private var fitsIntoLines: Bool {
        guard (1...Self.maxLines).contains(self.keyPlaces.count) else { return false }
        let groupBytes = self.id == .xreadgroup ? self.streamOption("group")?.count ?? 0 : 0
        return self.words[self.keyPlaces].reduce(0) { $0 + $1.count + groupBytes } <= Self.maxLineNameBytes
    }

    /// The word after an option of XREADGROUP. STREAMS comes after all options, so there is one.
    private func streamOption(_ name: StaticString) -> UnsafeRawBufferPointer? {
        CommandSpec.place(ofStreamOption: name, self.words.count) { self.words[$0] }.map { self.words[$0 + 1] }
    }

    /// The same command without a claim, and with only these of its keys, counted from 0.
    ///
    /// - Precondition: it has a `demand`.
    func narrowed(to kept: [Int]) -> [UInt8] {
        var before = self.words[..<self.keyPlaces.lowerBound].map { Array($0) }
        var after = self.words[self.keyPlaces.upperBound...].map { Array($0) }
        if self.id == .blmpop || self.id == .bzmpop { before[1] = Array(String(kept.count).utf8) }
        if self.id == .xreadgroup { after = kept.map { after[$0] } }
        let keys = kept.map { Array(self.words[self.keyPlaces.lowerBound + $0]) }
        return CommandCoding.encode(self.id, database: self.database, before + keys + after)
    }

    /// Whether a blocking command's reply says that it has found no element.
    package static func isNothing(_ reply: some Collection<UInt8>) -> Bool {
        reply.elementsEqual("*-1\r\n".utf8) || reply.elementsEqual("_\r\n".utf8)
    }
}

extension CommandTable {
    /// What a command waits for where it finds nothing, and for how many seconds (0: for ever); nil where it does not wait.
    package static func patience(of command: UnsafeRawBufferPointer) -> (keys: [DatabaseKey], seconds: Double)? {
        BlockingCommand(command).map { ($0.keys, $0.seconds) }
    }
}
