package import Replication

/// What changes of primary have cut off, and who keeps it. Part of the catalog's state: whoever is asked can tell, also while
/// the node that keeps the file is down.
package struct TailLedger: Equatable, Sendable {
    /// What one change of primary cut off. Several nodes may have had it, or a part of it each.
    package struct Item: Equatable, Sendable {
        /// Of `q-12`.
        package var number: UInt64
        package var group: GroupID
        /// The first whose leader lacked the entries; they came after this one.
        package var term: Term
        package var after: LogIndex
        package var files: [File] = []
        /// Writes that nodes had answered and then found to be lost, which their present runs tell themselves.
        package var told: [Told] = []
        package var isReplayed = false
        /// Its files go.
        package var isDropped = false

        /// It holds a command that the replicas have skipped, and belongs to no change of primary.
        package var isSkippedCommand: Bool { self.term == 0 }

        /// Acknowledged, or perhaps so.
        package var writes: UInt64 {
            self.isSkippedCommand ? 1 : self.answeredWrites &+ (self.files.map(\.writes).max() ?? 0)
        }
        /// Those that a node remembers to have acknowledged.
        var answeredWrites: UInt64 { self.told.reduce(0) { $0 &+ $1.writes } }
        package var bytes: UInt64 { self.files.map(\.bytes).max() ?? 0 }
        /// The nodes that have any of its files, sorted.
        package var holders: [NodeID] { Set(self.files.map(\.node)).subtracting([TailLedger.nobody]).sorted() }
        /// Whether what a node's clients wrote is lost as far as it stands in the files.
        package func concerns(_ origin: NodeID) -> Bool {
            self.told.contains { $0.node == origin } || self.files.contains { $0.origins.contains(origin) }
        }
    }

    package struct File: Equatable, Sendable {
        package var node: NodeID
        package var name: String
        /// Of clients of runs that have ended: nobody else tells of them, and nobody sent them again.
        package var writes: UInt64
        package var bytes: UInt64
        /// Whose clients' those are.
        package var origins: [NodeID]

        package init(node: NodeID, name: String, writes: UInt64, bytes: UInt64, origins: [NodeID]) {
            self.origins = origins
            self.node = node
            self.name = name
            self.writes = writes
            self.bytes = bytes
        }
    }

    package struct Told: Equatable, Sendable {
        package var node: NodeID
        package var writes: UInt64
    }

    /// A node's stream of commands into a group broke off with its primary's term. Commands after `answered` had no reply. They
    /// were sent again or reported as failed, so a copy of them in a file is not a lost write, and must not be replayed.
    package struct StreamEnd: Equatable, Sendable {
        package var group: GroupID
        package var node: NodeID
        package var stream: Run
        package var answered: UInt64
        /// The node knows how many of its answered commands were lost, and tells (`Told`). Otherwise the files count them.
        package var isCounted: Bool

        package init(group: GroupID, node: NodeID, stream: Run, answered: UInt64, isCounted: Bool) {
            self.group = group
            self.node = node
            self.stream = stream
            self.answered = answered
            self.isCounted = isCounted
        }
    }

    package enum Word: Equatable, Sendable {
        /// A file is durable, of entries from this one on.
        case kept(File, GroupID, first: LogIndex, term: Term)
        /// The node's present run had answered so many writes that the leader of this term lacks.
        case lost(GroupID, Term, NodeID, writes: UInt64)
        /// The node that led before is there again, and all that it has is in the log or was told of.
        case settled(GroupID, MemberID)
        case replayed(UInt64)
        case dropped(UInt64)
        // From version 7 on.
        case streamEnded(StreamEnd)
        /// The node has a copy of one of the item's files, or has counted more lost writes in it.
        case holds(File, item: UInt64)
        /// The node's copy of a file is missing or corrupt.
        case lacks(name: String, NodeID)
    }

    /// The latest quarantine entries are listed, up to this number. Older files stay on disk, unlisted.
    package static let maxItems = 1000
    /// This many ended command streams are remembered. Commands of older streams count as answered. If a former primary
    /// returns with such commands, its loss stays "up to N" until their nodes restart. Until then it keeps its copy,
    /// and the space keeps its strategy.
    package static let maxStreamEnds = 8192
    /// In place of a file's node: the last copy is gone. The record stays for its count.
    package static let nobody = NodeID(0)

    /// Oldest first.
    package private(set) var items: [Item] = []
    private var lastNumber: UInt64 = 0
    /// Oldest first.
    private var streamEnds: [StreamEnd] = []

    package init() {}

    package subscript(number number: UInt64) -> Item? { self.items.first { $0.number == number && !$0.isDropped } }

    /// Those that cost a write, and that nobody has dropped.
    package var listed: [Item] { self.items.filter { !$0.isDropped && $0.writes > 0 } }

    /// Of a change of leader.
    package func item(of group: GroupID, _ term: Term) -> Item? {
        self.items.first { $0.group == group && $0.term == term }
    }

    /// Whether the file was told of, and what became of it.
    /// - Parameter node: nil: by any node.
    package func item(with name: String, of node: NodeID?) -> Item? {
        self.items.first { $0.files.contains { $0.name == name && $0.node == node ?? $0.node } }
    }

    package func end(of stream: Run, from node: NodeID, into group: GroupID) -> StreamEnd? {
        self.streamEnds.last { $0.stream == stream && $0.node == node && $0.group == group }
    }

    // MARK: Changes

    mutating func note(_ end: StreamEnd) {
        guard self.end(of: end.stream, from: end.node, into: end.group) == nil else { return }
        self.streamEnds.append(end)
        if self.streamEnds.count > Self.maxStreamEnds { self.streamEnds.removeFirst() }
    }

    /// - Returns: false where there is no such item.
    mutating func hold(_ file: File, in number: UInt64) -> Bool {
        self.mark(number) { item in
            item.files.removeAll { $0.name == file.name && ($0.node == file.node || $0.node == Self.nobody) }
            item.files.append(file)
        }
    }

    mutating func withdraw(_ name: String, of node: NodeID) {
        for at in self.items.indices {
            let files = self.items[at].files
            guard let own = files.firstIndex(where: { $0.name == name && $0.node == node }) else { continue }
            if files.count(where: { $0.name == name }) > 1 {
                self.items[at].files.remove(at: own)
            } else {
                self.items[at].files[own].node = Self.nobody
            }
        }
    }

    mutating func keep(_ file: File, _ group: GroupID, _ beginning: TermHistory.Beginning) {
        guard self.item(with: file.name, of: file.node) == nil else { return }
        self.change(group, beginning) { $0.files.append(file) }
    }

    mutating func keep(skipped command: CrashLedger.Command) {
        guard self.item(with: command.fileName, of: nil) == nil else { return }
        self.add(of: command.group, term: 0, after: command.index &- 1) {
            $0.files = [File(node: Self.nobody, name: command.fileName, writes: 1, bytes: 0, origins: [])]
        }
    }

    mutating func lose(_ writes: UInt64, _ node: NodeID, _ group: GroupID, _ beginning: TermHistory.Beginning) {
        self.change(group, beginning) { item in
            guard !item.told.contains(where: { $0.node == node }) else { return }
            item.told.append(Told(node: node, writes: writes))
        }
    }

    /// Moves the files of this term's lost writes to its item, from unlisted items of terms that came to nothing:
    ///
    /// 1. Term 2 begins after entry 14. A node cuts off entry 15, and its file goes to that term's item.
    /// 2. Term 2's primary dies before its first entry, and term 3 begins after entry 14 too.
    /// 3. The writes' origin learns of the loss from term 3's first entry, and counts it for that term.
    mutating func inheritFiles(for group: GroupID, _ term: Term) {
        guard let own = self.items.firstIndex(where: { $0.group == group && $0.term == term && !$0.isDropped }) else {
            return
        }
        let heir = self.items[own]
        for (at, item) in self.items.enumerated() where item.group == group && item.writes == 0 && !item.isDropped {
            // Indexes of different eras cannot be compared.
            let hasComeToNothing = item.term.era == term.era && item.term < term && heir.after <= item.after
            guard hasComeToNothing else { continue }
            self.items[own].files += item.files
            self.items[at].files = []
        }
    }

    private mutating func change(
        _ group: GroupID, _ beginning: TermHistory.Beginning, _ body: (inout Item) -> Void
    ) {
        if let at = self.items.firstIndex(where: { $0.group == group && $0.term == beginning.term }) {
            return body(&self.items[at])
        }
        self.add(of: group, term: beginning.term, after: beginning.after, body)
    }

    private mutating func add(of group: GroupID, term: Term, after index: LogIndex, _ body: (inout Item) -> Void) {
        self.lastNumber &+= 1
        var item = Item(number: self.lastNumber, group: group, term: term, after: index)
        body(&item)
        self.items.append(item)
        if self.items.count > Self.maxItems { self.items.removeFirst() }
    }

    /// - Returns: false where there is none.
    mutating func mark(_ number: UInt64, _ body: (inout Item) -> Void) -> Bool {
        guard let at = self.items.firstIndex(where: { $0.number == number && !$0.isDropped }) else { return false }
        body(&self.items[at])
        return true
    }
}

// MARK: Bytes

extension TailLedger.Word {
    func encode(into out: inout FieldWriter) {
        switch self {
        case .kept(let file, let group, let first, let term):
            out.put(UInt8(1))
            out.put(file)
            out.put(group.rawValue)
            out.put(first)
            out.put(term)
        case .lost(let group, let term, let node, let writes):
            out.put(UInt8(2))
            out.put(group.rawValue)
            out.put(term)
            out.put(node.rawValue)
            out.put(writes)
        case .settled(let group, let member):
            out.put(UInt8(3))
            out.put(group.rawValue)
            out.put(member)
        case .replayed(let number):
            out.put(UInt8(4))
            out.put(number)
        case .dropped(let number):
            out.put(UInt8(5))
            out.put(number)
        case .streamEnded(let end):
            out.put(UInt8(6))
            out.put(end)
        case .holds(let file, let number):
            out.put(UInt8(7))
            out.put(file)
            out.put(number)
        case .lacks(let name, let node):
            out.put(UInt8(8))
            out.put(name)
            out.put(node.rawValue)
        }
    }

    init?(_ reader: inout FieldReader) {
        func number() -> UInt64? { reader.take(UInt64.self) }
        switch reader.take(UInt8.self) {
        case 1:
            guard let file = reader.tailFile(), let group = number(), let first = number(), let term = number() else {
                return nil
            }
            self = .kept(file, GroupID(rawValue: group), first: first, term: term)
        case 2:
            guard let group = number(), let term = number(), let node = reader.take(UInt32.self), let writes = number()
            else { return nil }
            self = .lost(GroupID(rawValue: group), term, NodeID(node), writes: writes)
        case 3:
            guard let group = number(), let member = reader.member() else { return nil }
            self = .settled(GroupID(rawValue: group), member)
        case 4:
            guard let item = number() else { return nil }
            self = .replayed(item)
        case 5:
            guard let item = number() else { return nil }
            self = .dropped(item)
        case 6:
            guard let end = reader.streamEnd() else { return nil }
            self = .streamEnded(end)
        case 7:
            guard let file = reader.tailFile(), let item = number() else { return nil }
            self = .holds(file, item: item)
        case 8:
            guard let name = reader.text(), let node = reader.take(UInt32.self) else { return nil }
            self = .lacks(name: name, NodeID(node))
        default: return nil
        }
    }
}

extension FieldWriter {
    fileprivate mutating func put(_ file: TailLedger.File) {
        self.put(file.node.rawValue)
        self.put(file.name)
        self.put(file.writes)
        self.put(file.bytes)
        self.put(UInt16(file.origins.count))
        for origin in file.origins { self.put(origin.rawValue) }
    }

    fileprivate mutating func put(_ end: TailLedger.StreamEnd) {
        self.put(end.group.rawValue)
        self.put(end.node.rawValue)
        self.put(end.stream)
        self.put(end.answered)
        self.put(UInt8(end.isCounted ? 1 : 0))
    }
}

extension FieldReader {
    fileprivate mutating func tailFile() -> TailLedger.File? {
        guard let node = self.take(UInt32.self), let name = self.text(), let writes = self.take(UInt64.self),
            let bytes = self.take(UInt64.self), let count = self.take(UInt16.self)
        else { return nil }
        var origins: [NodeID] = []
        for _ in 0..<count {
            guard let origin = self.take(UInt32.self) else { return nil }
            origins.append(NodeID(origin))
        }
        return TailLedger.File(node: NodeID(node), name: name, writes: writes, bytes: bytes, origins: origins)
    }

    fileprivate mutating func streamEnd() -> TailLedger.StreamEnd? {
        guard let group = self.take(UInt64.self), let node = self.take(UInt32.self),
            let stream = self.take(UInt64.self),
            let answered = self.take(UInt64.self), let isCounted = self.take(UInt8.self)
        else { return nil }
        return TailLedger.StreamEnd(
            group: GroupID(rawValue: group), node: NodeID(node), stream: stream, answered: answered,
            isCounted: isCounted == 1)
    }
}

/// u64 last number, u16 items, each a record: u64 number, u64 group, u64 term, u64 last index before, u8 1: replayed, 2: dropped;
/// u16 files, each u32 node, its name, u64 writes, u64 bytes,
/// u16 nodes whose clients wrote them; u16 nodes that told of losses, each u32 node, u64 writes.
extension TailLedger {
    func encode(into out: inout FieldWriter) {
        out.put(self.lastNumber)
        out.put(UInt16(self.items.count))
        for item in self.items {
            out.record { out in
                out.put(item.number)
                out.put(item.group.rawValue)
                out.put(item.term)
                out.put(item.after)
                out.put((item.isReplayed ? 1 : 0) | (item.isDropped ? 2 : 0) as UInt8)
                out.put(UInt16(item.files.count))
                for file in item.files { out.put(file) }
                out.put(UInt16(item.told.count))
                for told in item.told {
                    out.put(told.node.rawValue)
                    out.put(told.writes)
                }
            }
        }
    }

    init?(_ reader: inout FieldReader) {
        guard let last = reader.take(UInt64.self), let count = reader.take(UInt16.self) else { return nil }
        self.lastNumber = last
        for _ in 0..<count {
            guard var record = reader.record(), let number = record.take(UInt64.self),
                let group = record.take(UInt64.self), let term = record.take(UInt64.self),
                let after = record.take(UInt64.self), let marks = record.take(UInt8.self),
                let files = record.take(UInt16.self)
            else { return nil }
            var item = Item(number: number, group: GroupID(rawValue: group), term: term, after: after)
            item.isReplayed = marks & 1 > 0
            item.isDropped = marks & 2 > 0
            for _ in 0..<files {
                guard let file = record.tailFile() else { return nil }
                item.files.append(file)
            }
            for _ in 0..<(record.take(UInt16.self) ?? 0) {
                guard let node = record.take(UInt32.self), let writes = record.take(UInt64.self) else { return nil }
                item.told.append(Told(node: NodeID(node), writes: writes))
            }
            self.items.append(item)
        }
    }
}

/// The ends of streams follow the catalog's version, and only if there are any: u16 count, then for each u64 group, u32 node,
/// u64 stream, u64 last answered command, u8 1 if counted.
extension TailLedger {
    func encodeStreamEnds(into out: inout FieldWriter) {
        guard !self.streamEnds.isEmpty else { return }
        out.put(UInt16(self.streamEnds.count))
        for end in self.streamEnds { out.put(end) }
    }

    /// - Returns: false if they do not parse.
    mutating func readStreamEnds(_ reader: inout FieldReader) -> Bool {
        guard !reader.isAtEnd else { return true }
        guard let count = reader.take(UInt16.self) else { return false }
        for _ in 0..<count {
            guard let end = reader.streamEnd() else { return false }
            self.streamEnds.append(end)
        }
        return true
    }
}
