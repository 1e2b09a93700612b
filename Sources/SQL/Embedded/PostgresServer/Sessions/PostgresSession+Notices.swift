import Database
import Pages
import Platform
import SQLText
import Synchronization

/// What others say to a session that listens. While its client says nothing a thread of its own tells it: the session's waits for
/// the client, and the one that hears of a commit has other descriptors than they have.
final class Mailbox: Sendable {
    private static let maxWaiting = 10_000

    private let waiting = Mutex<(channels: Set<ExactText>, notices: [Notices.Notice])>(([], []))
    /// Whether the client is silent. Held while it is told something.
    private let isSilent = Mutex(false)
    private let isOver = Atomic(false)
    private let hasGap = Atomic(false)
    private let came = Signal()
    private let thread = JoinableThread()

    init(_ stream: ClientStream) {
        self.thread.start(name: "listen") { [self] in
            while true {
                self.came.wait()
                if self.isOver.load(ordering: .relaxed) { return }
                self.isSilent.withLock { isSilent in
                    guard isSilent else { return }
                    var out = MessageBuffer()
                    for notice in self.take() { notice.write(to: &out) }
                    // A client that is gone its session notices.
                    if out.count > 0 { try? stream.write(out.bytes) }
                    if self.hasMissedSome { stream.endInput() }
                }
            }
        }
    }

    func end() {
        self.isOver.store(true, ordering: .relaxed)
        self.came.raise()
        self.thread.join()
    }

    var channels: Set<ExactText> {
        get { self.waiting.withLock { $0.channels } }
        set {
            self.waiting.withLock { waiting in
                waiting.channels = newValue
                waiting.notices.removeAll { !newValue.contains(ExactText($0.channel)) }
            }
        }
    }

    /// Its session ends, which is the only way to tell its client.
    var hasMissedSome: Bool { self.hasGap.load(ordering: .relaxed) }

    /// - Parameter notices: nil: this node has missed some.
    func put(_ notices: [Notices.Notice]?) {
        let isWanted = self.waiting.withLock { waiting in
            let wanted = notices?.filter { waiting.channels.contains(ExactText($0.channel)) }
            guard let wanted, !self.hasMissedSome, waiting.notices.count + wanted.count <= Self.maxWaiting else {
                self.hasGap.store(true, ordering: .relaxed)
                return true
            }
            waiting.notices += wanted
            return !wanted.isEmpty
        }
        if isWanted { self.came.raise() }
    }

    func take() -> [Notices.Notice] {
        self.waiting.withLock { waiting in
            defer { waiting.notices = [] }
            return waiting.notices
        }
    }

    /// Runs what waits for the client, who may be told things meanwhile.
    func whileSilent(_ body: () -> Void) {
        self.isSilent.withLock { $0 = true }
        // What came a moment ago.
        self.came.raise()
        body()
        self.isSilent.withLock { $0 = false }
    }
}

extension Notices.Notice {
    func write(to out: inout MessageBuffer) {
        out.message("A") { buffer in
            buffer.int32(self.sender)
            buffer.string(self.channel)
            buffer.string(self.payload)
        }
    }
}

/// LISTEN, UNLISTEN and NOTIFY, across all nodes.
extension PostgresSession {
    private static let maxPayloadBytes = 8000

    func listen(_ channel: String) throws {
        self.beginUnit()
        self.channels.pending.insert(ExactText(channel))
        let mailbox = self.mailbox ?? Mailbox(self.stream)
        mailbox.channels.insert(ExactText(channel))
        guard self.mailbox == nil else { return }
        do { try self.sql.database.listen(self.id) { mailbox.put($0) } } catch {
            mailbox.end()
            throw error
        }
        self.mailbox = mailbox
    }

    /// - Parameter channel: nil: all.
    func unlisten(_ channel: String?) {
        self.beginUnit()
        if let channel { self.channels.pending.remove(ExactText(channel)) } else { self.channels.pending = [] }
    }

    /// Leaves all other channels at once.
    func listenOnly(to channels: Set<ExactText>) {
        self.channels = (channels, channels)
        guard let mailbox = self.mailbox else { return }
        mailbox.channels = channels
        guard channels.isEmpty else { return }
        self.mailbox = nil
        mailbox.end()
        try? self.sql.database.listen(self.id, nil)
    }

    /// Goes out when the transaction is committed.
    func notify(_ channel: String, _ payload: String) throws {
        try self.requireWriter()
        guard !channel.isEmpty, channel.utf8.count < 64 else {
            throw PostgresError("22023", channel.isEmpty ? "channel name cannot be empty" : "channel name too long")
        }
        guard payload.utf8.count < Self.maxPayloadBytes else { throw PostgresError("22023", "payload string too long") }
        let notice = Notices.Notice(channel: channel, payload: payload, sender: self.id)
        // The same said twice in a transaction is heard once.
        if !self.unsaid.contains(where: { $0.channel.isExactly(channel) && $0.payload.isExactly(payload) }) {
            self.unsaid.append(notice)
        }
        guard self.unsaid.count <= 1000 else {
            throw PostgresError("54000", "a transaction says 1,000 things to listeners at most")
        }
    }

    /// After the commit, whose client hears of it whether or not this arrives.
    func endNotices(isCommit: Bool) {
        self.listenOnly(to: isCommit ? self.channels.pending : self.channels.committed)
        guard !self.unsaid.isEmpty else { return }
        if isCommit { try? self.sql.database.notify(self.unsaid) }
        self.unsaid = []
    }
}
