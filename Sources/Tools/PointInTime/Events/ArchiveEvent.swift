import Archiving
package import BackupFormat
package import Replication

/// Something that looks like a mistake.
package struct ArchiveEvent: Equatable, Sendable {
    package enum Kind: String, Sendable {
        case flush
        case deletion
        case update
        case droppedTable = "dropped table"
        case droppedColumn = "dropped column"
        case truncatedTable = "truncated table"
        case droppedSpace = "dropped space"
        /// The old site took writes after another had recovered from its archive.
        case lost
    }

    /// The shards of a cache apply one command within this time.
    static let shardSpread = Nanoseconds.seconds(2)

    package var kind: Kind
    package var space = ""
    package private(set) var history: HistoryName?
    /// Of its first change.
    let mark: ChangeMark
    /// The mistake may have begun a little earlier or later.
    package var isGuess = false
    /// Too small to be listed, unless it is a shard's part of a larger one.
    var isMinor = false
    /// See `EventID.tag`.
    private var chain: UInt32?
    /// A command, or a sentence.
    package var text: String
    /// Keys, objects, rows or bytes.
    package var count: Int?
    /// With the verb, as in "keys deleted".
    var unit = ""

    init(_ kind: Kind, at mark: ChangeMark, _ text: String, count: Int? = nil, _ unit: String = "") {
        self.kind = kind
        self.mark = mark
        self.text = text
        self.count = count
        self.unit = unit
    }

    init(_ fall: FallWatch.Fall, _ text: String, _ unit: String) {
        self.init(.deletion, at: fall.began, text, count: fall.amount, unit)
        self.isGuess = fall.isGuess
    }

    package var time: WallTime { self.mark.time }

    package var id: EventID {
        EventID(self.time, self.chain.map { EventID.Place(chain: $0, index: self.mark.index, isGuess: self.isGuess) })
    }

    func placed(in chain: Chain, of history: HistoryName) -> ArchiveEvent {
        var event = self
        event.space = chain.source.space
        event.history = history
        event.chain = EventID.tag(of: chain, in: history)
        // Each shard sees only some of the deletions.
        if self.kind == .deletion, chain.source.slots != nil { event.isGuess = true }
        return event
    }

    /// The same event in several shards becomes one, which begins with the first.
    static func merged(_ events: [ArchiveEvent]) -> [ArchiveEvent] {
        var merged: [(event: ArchiveEvent, chains: Set<UInt32?>)] = []
        for event in events.sorted(by: { ($0.time, $0.chain ?? 0) < ($1.time, $1.chain ?? 0) }) {
            let recent = merged.indices.reversed().prefix {
                event.mark.time(since: merged[$0].event.mark) <= Self.shardSpread
            }
            let same = recent.last { merged[$0].event.isAlike(event) && !merged[$0].chains.contains(event.chain) }
            guard let same, let count = event.count else {
                merged.append((event, [event.chain]))
                continue
            }
            merged[same].event.count? += count
            merged[same].chains.insert(event.chain)
            if !event.isMinor { merged[same].event.isMinor = false }
        }
        return merged.map(\.event).filter { !$0.isMinor }
    }

    /// Whether both can be parts of one command or one run of deletions.
    func isAlike(_ other: ArchiveEvent) -> Bool {
        (self.space, self.kind, self.text) == (other.space, other.kind, other.text)
    }

    package var description: String {
        let amount = self.count.map { "\(Self.grouped($0)) \(self.unit)" }
        return [self.text.isEmpty ? nil : self.text, amount].compactMap { $0 }.joined(separator: ", ")
    }

    private static func grouped(_ number: Int) -> String {
        number < 1000 ? "\(number)" : Self.grouped(number / 1000) + "," + String(1000 + number % 1000).dropFirst()
    }
}
