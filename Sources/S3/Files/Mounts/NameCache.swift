/// What a mount remembers of names and attributes, and for how long it may answer from that (decision 0063).
///
/// Everything in it is as it was at one position of one node's feed. It never says that a name is missing. Times are
/// nanoseconds of a clock that goes on while the machine sleeps.
package struct NameCache: Sendable {
    /// A question on its way.
    package struct Inquiry: Sendable {
        package let question: FeedQuestion
        fileprivate let asked: UInt64
        fileprivate let moves: UInt64
        fileprivate let doubts: UInt64
    }

    /// What those who were told things from the cache have to forget.
    package enum Staleness: Equatable, Sendable {
        case changes([FeedChange])
        case everything
    }

    private struct Directory {
        var files: [[UInt8]: FileDescription] = [:]
        /// The pages so far, if no name has changed since the first.
        var listing: [FilesReply.Entry]?
        var isWhole = false
        var changesSinceListing = 0

        mutating func addPage(_ entries: [FilesReply.Entry], after name: [UInt8], isLast: Bool) {
            if name.isEmpty {
                self.listing = []
                self.changesSinceListing = 0
            }
            guard name.isEmpty || self.listing?.last?.name == name else { return }
            self.listing?.append(contentsOf: entries)
            self.isWhole = isLast
        }
    }

    /// How old an answer from memory can be, the time that the kernel keeps it included.
    package static let validity: UInt64 = 1_000_000_000
    /// Everything is dropped once so much has been stored.
    private static let maxBytes = 64 << 20
    private static let bytesPerEntry = 512
    /// Listing a directory costs about as much as asking for one name, for every so many names.
    private static let namesPerQuestion = 64

    package private(set) var position: FeedPosition?
    private var directories: [UInt64: Directory] = [:]
    private var statuses: [UInt64: FileDescription] = [:]
    private var storedBytes = 0
    /// When the latest question was asked whose answer the cache includes.
    private var confirmed: UInt64?
    /// How often the position has changed, and how often the mount has learned something that the cache may lack.
    private var moves: UInt64 = 0
    private var doubts: UInt64 = 0

    package init() {}

    // MARK: Following the feed

    package func inquiry(for wants: [FeedWant], at now: UInt64) -> Inquiry {
        let question = FeedQuestion(after: self.position, wants: wants)
        return Inquiry(question: question, asked: now, moves: self.moves, doubts: self.doubts)
    }

    /// Nothing is answered from memory until a later question has been answered. For a change whose reply has no feed.
    package mutating func distrust() {
        self.doubts += 1
        self.confirmed = nil
    }

    /// Answers may come in any order. The findings of one that was overtaken are not stored. Otherwise:
    ///
    /// 1. A node lists a directory, and its answer is delayed.
    /// 2. A file in it changes, and another answer says so. There is nothing to drop yet.
    /// 3. The listing arrives, and stays for ever.
    package mutating func take(_ answer: FeedAnswer, to inquiry: Inquiry) -> Staleness {
        var staleness = Staleness.everything
        if let position = self.position, position.origin == answer.position.origin {
            guard position.count <= answer.position.count else {
                self.confirm(by: inquiry)
                return .changes([])
            }
            let missed = answer.position.count - position.count
            if missed <= UInt64(answer.changes.count) { staleness = .changes(answer.changes.suffix(Int(missed))) }
        } else if inquiry.moves != self.moves {
            // Two feeds cannot be compared, and the cache has moved on since this was asked.
            self.distrust()
            return .changes([])
        }
        if case .changes(let changes) = staleness {
            for change in changes { self.drop(change) }
        }
        if staleness == .everything || self.storedBytes > Self.maxBytes { self.dropEverything() }
        if self.position != answer.position { self.moves += 1 }
        self.position = answer.position
        for (want, finding) in zip(inquiry.question.wants, answer.findings) { self.store(finding, for: want) }
        self.confirm(by: inquiry)
        return staleness
    }

    private mutating func confirm(by inquiry: Inquiry) {
        if inquiry.doubts == self.doubts { self.confirmed = max(self.confirmed ?? 0, inquiry.asked) }
    }

    private mutating func drop(_ change: FeedChange) {
        guard !change.name.isEmpty else { return self.statuses[change.directory] = nil }
        self.directories[change.directory]?.files[change.name] = nil
        self.directories[change.directory]?.listing = nil
        self.directories[change.directory]?.changesSinceListing += 1
    }

    private mutating func dropEverything() {
        self.directories = [:]
        self.statuses = [:]
        self.storedBytes = 0
    }

    private mutating func store(_ finding: FilesReply, for want: FeedWant) {
        switch (want, finding) {
        case (.status(let address, _, _), .written(let file)) where address.isOfDirectory:
            self.statuses[address.inode] = file
            self.storedBytes += Self.bytesPerEntry + file.metadata.count
        case (.name(let directory, _), .entries(let entries, _)): self.store(entries, in: directory)
        case (.listing(let directory, let after), .entries(let entries, let isTruncated)):
            self.store(entries, in: directory)
            self.storedBytes += Self.bytesPerEntry
            self.directories[directory, default: Directory()].addPage(entries, after: after, isLast: !isTruncated)
        default: break
        }
    }

    private mutating func store(_ entries: [FilesReply.Entry], in directory: UInt64) {
        for entry in entries {
            guard let file = entry.file else { continue }
            self.storedBytes += Self.bytesPerEntry + entry.name.count + file.metadata.count
            if entry.name.last == NameTree.slash {
                self.statuses[entry.directory] = file
            } else {
                self.directories[directory, default: Directory()].files[entry.name] = file
            }
        }
    }

    // MARK: Answering

    /// Until when what the cache has may be shown; nil if it may not be any more.
    package func expiry(at now: UInt64) -> UInt64? {
        self.confirmed.flatMap { now < $0 + Self.validity ? $0 + Self.validity : nil }
    }

    /// Whatever is returned here, the feed will tell when it changes.
    package func file(named name: [UInt8], in directory: UInt64) -> FileDescription? {
        self.directories[directory]?.files[name]
    }

    package func status(ofDirectory directory: UInt64) -> FileDescription? { self.statuses[directory] }

    /// All entries, or nil.
    package func listing(of directory: UInt64) -> [FilesReply.Entry]? {
        guard let known = self.directories[directory], known.isWhole, var entries = known.listing else { return nil }
        for at in entries.indices where entries[at].name.last == NameTree.slash {
            guard let status = self.statuses[entries[at].directory] else { return nil }
            entries[at].file = status
        }
        return entries
    }

    /// Whether a listing is cheap enough to ask for before anybody reads it.
    package func isSmall(_ directory: UInt64) -> Bool {
        self.directories[directory]?.files.count ?? 0 <= Self.namesPerQuestion
    }

    /// Whether so much of a directory is unknown that a listing is cheaper than a question for each name.
    package func lacksMuch(of directory: UInt64) -> Bool {
        guard let known = self.directories[directory] else { return true }
        return known.changesSinceListing > 4 + known.files.count / Self.namesPerQuestion
    }
}
