import Cache
import DequeModule
import Replication

/// A client's requests that have no reply yet, oldest first. The first few are under way on the present link.
struct RequestQueue {
    struct Request {
        fileprivate(set) var verdict: LoginGate.Verdict
        let number: UInt64
        /// How it was sent last; nil if it never was.
        fileprivate(set) var handling: Handling?
        fileprivate(set) var firstSentAt: Instant?
        fileprivate(set) var wasResent = false

        var words: RequestWords { if case .forward(let words) = self.verdict { words } else { [] } }

        /// Whether it may have taken effect.
        var isInDoubt: Bool { self.handling.map { $0.retry != .free } ?? false }

        /// Whether it was sent as a blocking command with a ticket.
        var mayTakeJob: Bool { self.handling.map { $0.blocks && $0.retry == .ticketed } ?? false }
    }

    /// With more, the proxy stops reading from the client. A single request may be larger.
    private static let maxBytes = 8 << 20

    private(set) var all: Deque<Request> = []
    private(set) var sentCount = 0
    private var sentReads = 0
    private var bytes = 0
    private var lastNumber: UInt64 = 0

    var isFull: Bool { self.all.count >= LaneTicket.maxAwaited || self.bytes >= Self.maxBytes }
    var firstUnsent: Request? { self.sentCount < self.all.count ? self.all[self.sentCount] : nil }
    var lastSent: Request? { self.sentCount > 0 ? self.all[self.sentCount - 1] : nil }

    func contains(_ retry: Handling.Retry) -> Bool { self.all.contains { $0.handling?.retry == retry } }

    /// Whether a request that was sent with a ticket has yet to be sent on the present link.
    var hasTicketsToResend: Bool { self.all[self.sentCount...].contains { $0.handling?.retry == .ticketed } }

    /// Whether a request may be sent before those that are under way have been answered.
    func admits(_ order: Handling.Order) -> Bool {
        guard self.sentCount > 0 else { return true }
        guard self.sentCount < LaneTicket.maxAwaited, !self.isHeld else { return false }
        switch order {
        case .read, .queued: return true
        case .write: return self.sentReads == 0
        case .alone: return self.all[self.sentCount - 1].handling?.order == .queued
        }
    }

    /// A request is under way that nothing may follow.
    var isHeld: Bool { self.sentCount > 0 && self.all[self.sentCount - 1].handling?.order == .alone }

    mutating func append(_ verdict: LoginGate.Verdict) {
        self.lastNumber += 1
        let request = Request(verdict: verdict, number: self.lastNumber)
        self.bytes += request.words.heldBytes
        self.all.append(request)
    }

    /// Of `firstUnsent`.
    mutating func noteSent(as handling: Handling, now: Instant) {
        self.all[self.sentCount].wasResent = self.all[self.sentCount].handling != nil
        self.all[self.sentCount].handling = handling
        if self.all[self.sentCount].firstSentAt == nil { self.all[self.sentCount].firstSentAt = now }
        self.sentCount += 1
        if handling.order == .read { self.sentReads += 1 }
    }

    /// - Precondition: the new handling has the same order.
    mutating func replaceLastSent(by words: RequestWords, _ handling: Handling) {
        let last = self.sentCount - 1
        self.bytes += words.heldBytes - self.all[last].words.heldBytes
        self.all[last].verdict = .forward(words)
        self.all[last].handling = handling
    }

    /// The link is gone.
    mutating func rewind() {
        self.sentCount = 0
        self.sentReads = 0
    }

    mutating func removeFirst() -> Request {
        let request = self.all.removeFirst()
        self.bytes -= request.words.heldBytes
        guard self.sentCount > 0 else { return request }
        self.sentCount -= 1
        if request.handling?.order == .read { self.sentReads -= 1 }
        return request
    }
}
