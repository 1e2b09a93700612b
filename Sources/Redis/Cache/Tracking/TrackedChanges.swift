/// What a client may no longer take from its own cache. As in Redis, a key is named without its database.
package enum Invalidation: Equatable, Sendable {
    case keys([[UInt8]])
    case everything
}

/// The keys that the command under way changes, and those that its scripts read. No part of the replicated state.
struct TrackedChanges {
    /// Of one command's changes, beyond which everything is invalidated.
    private static let maxKeys = 65_536
    private static let maxBytes = 1 << 20

    /// This node's clients track keys.
    var isWantedHere = false
    /// So many nodes without a copy have such clients.
    var otherNodes = 0
    private var changed = KeyList()
    private var read = KeyList()
    /// Those of `read` that have changed after a read, and those that have not changed since their last one.
    private var outdated = KeyList()
    private var current: Set<[UInt8]> = []
    private var isEverything = false

    /// Each key once, in the order in which they came.
    private struct KeyList {
        private(set) var keys: [[UInt8]] = []
        private var known: Set<[UInt8]> = []
        private var bytes = 0

        var isFull: Bool { self.keys.count >= TrackedChanges.maxKeys || self.bytes >= TrackedChanges.maxBytes }

        mutating func add(_ key: [UInt8]) {
            guard !self.isFull, self.known.insert(key).inserted else { return }
            self.keys.append(key)
            self.bytes += key.count
        }
    }

    var isOn: Bool { self.isWantedHere || self.otherNodes > 0 }
    var isEmpty: Bool { !self.isEverything && self.changed.keys.isEmpty && self.read.keys.isEmpty }

    mutating func noteChanged(_ key: UnsafeRawBufferPointer) {
        let key = Array(key)
        self.changed.add(key)
        if self.current.remove(key) != nil { self.outdated.add(key) }
    }

    mutating func noteAllChanged() { if self.isOn { self.isEverything = true } }

    /// - Parameter call: of a script, in canonical form.
    mutating func noteRead(_ call: [UInt8]) {
        guard self.isOn else { return }
        for key in call.withUnsafeBytes(CommandTable.keysRead) where !self.read.isFull {
            self.read.add(key)
            self.current.insert(key)
        }
    }

    mutating func forgetReads() { (self.read, self.outdated, self.current) = (KeyList(), KeyList(), []) }

    /// A script's client hears of a change that followed its read, and tracks what it read after the last change.
    mutating func take(into notices: inout [Notice]) {
        if !self.outdated.keys.isEmpty { notices.append(.scriptRead(self.outdated.keys)) }
        if self.isEverything || self.changed.isFull || self.read.isFull {
            notices.append(.invalidated(.everything))
        } else if !self.changed.keys.isEmpty {
            notices.append(.invalidated(.keys(self.changed.keys)))
        }
        if !self.current.isEmpty { notices.append(.scriptRead(self.read.keys.filter(self.current.contains))) }
        self.forgetAll()
    }

    mutating func forgetAll() {
        self.changed = KeyList()
        self.forgetReads()
        self.isEverything = false
    }
}

extension CacheMachine {
    /// Whether this node's clients track keys. A state that takes this one's place has to be told again, and has given no
    /// notices until then.
    package var tracksChanges: Bool {
        get { self.tracking.isWantedHere }
        set {
            self.tracking.isWantedHere = newValue
            self.hasAwaitedChanged = true
        }
    }

    @inline(__always)
    func noteInvalid(_ key: UnsafeRawBufferPointer, in shard: Int) {
        if self.tracking.isOn, self.area(of: shard) < Databases.count { self.tracking.noteChanged(key) }
    }

    /// At the end of a command, an expiry or an eviction.
    @inline(__always)
    func noticeTrackedKeys() {
        if !self.tracking.isEmpty { self.tracking.take(into: &self.notices) }
    }
}

extension CommandTable {
    /// The keys whose values a client may remember from the reply: those of a read, or of the reads of a transaction. What a
    /// script reads comes as `Notice.scriptRead`.
    package static func keysRead(by command: UnsafeRawBufferPointer) -> [[UInt8]] {
        guard let reader = CommandReader(command), let id = reader.id, id != .watch, !id.isScript else { return [] }
        let spec = Self.spec(id)
        guard spec.kind == .read else { return Self.commands(inTransaction: command).flatMap(Self.keysRead) }
        let arguments = reader.remainingArguments
        return spec.keyPlaces(arguments.count) { arguments[$0] }.map { Array(arguments[$0]) }
    }
}
