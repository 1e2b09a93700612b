import Files
import Glibc
import Replication
import Synchronization

/// Keeps a `NameCache` up with the feed of whichever node answers. Every change and every question about names goes
/// through here, so the cache is never older than what the mount has seen, unless it is distrusted.
final class FeedFollower: MountStore {
    /// Questions that wait together.
    private struct Batch {
        var wants: [FeedWant] = []
        let findings = Pending<[FilesReply]>()
    }

    private struct State {
        var cache = NameCache()
        /// Nil until the cluster has answered a first question.
        var mark: UInt64?
        var asked: Pending<[FilesReply]>?
        var waiting: Batch?
    }

    /// How long a question waits for the one before it, so that others can join.
    private static let patience = Nanoseconds.milliseconds(2)

    private let store: any MountStore
    private let uptime: @Sendable () -> Nanoseconds
    private let onChanges: @Sendable (NameCache.Staleness) -> Void
    private let state = Mutex(State())

    /// - Parameter onChanges: is called before anybody sees the cache without what they concern.
    init(
        _ store: any MountStore, uptime: @escaping @Sendable () -> Nanoseconds,
        onChanges: @escaping @Sendable (NameCache.Staleness) -> Void
    ) {
        self.store = store
        self.uptime = uptime
        self.onChanges = onChanges
    }

    /// Of the latest answer; nil if there is no feed.
    var mark: UInt64? { self.state.withLock { $0.mark } }
    var isFollowing: Bool { self.mark != nil }

    /// - Returns: false if the cluster's agreed version has no feed, or the space is a snapshot.
    func begin() throws(PosixError) -> Bool {
        do throws(PosixError) { _ = try self.askNow([]) } catch { if error.code != EOPNOTSUPP { throw error } }
        return self.isFollowing
    }

    // MARK: The cache

    func inspect<Value: Sendable>(_ body: (NameCache) -> Value) -> Value { self.state.withLock { body($0.cache) } }

    /// Nil if the cache lacks it, or is too old.
    func recall<Value: Sendable>(_ body: (NameCache) -> Value?) -> (value: Value, expiry: Nanoseconds)? {
        let now = self.uptime()
        return self.inspect { cache in cache.expiry(at: now).flatMap { expiry in body(cache).map { ($0, expiry) } } }
    }

    /// Whether the cache may answer.
    var isTimely: Bool { self.recall { _ in true } != nil }

    private func inquiry(for wants: [FeedWant]) -> NameCache.Inquiry {
        let now = self.uptime()
        return self.inspect { $0.inquiry(for: wants, at: now) }
    }

    private func take(_ answer: FeedAnswer, to inquiry: NameCache.Inquiry) {
        self.state.withLock { state in
            state.mark = answer.mark
            self.onChanges(state.cache.take(answer, to: inquiry))
        }
    }

    private func distrust() { self.state.withLock { $0.cache.distrust() } }

    // MARK: Questions

    /// Catches up with the feed, by a question that is sent after this call began.
    ///
    /// - Returns: one finding for each want.
    @discardableResult
    func ask(_ wants: [FeedWant]) throws(PosixError) -> [FilesReply] {
        guard let (findings, place, isFirst) = self.join(wants) else { return try self.askNow(wants) }
        if isFirst { self.askForWaiting() }
        do throws(PosixError) { return Array(try findings.get()[place]) } catch {
            // It may be another's program that was killed, or has waited for long enough.
            guard error.isUncertain, !isFirst, !Caller.isKilled else { throw error }
            return try self.askNow(wants)
        }
    }

    private func join(_ wants: [FeedWant]) -> (findings: Pending<[FilesReply]>, place: Range<Int>, isFirst: Bool)? {
        guard !wants.contains(where: \.isListing) else { return nil }
        return self.state.withLock { state in
            let isFirst = state.waiting == nil
            var batch = state.waiting ?? Batch()
            let place = batch.wants.count..<batch.wants.count + wants.count
            guard place.upperBound <= FeedQuestion.maxWants else { return nil }
            batch.wants += wants
            state.waiting = batch
            return (batch.findings, place, isFirst)
        }
    }

    private func askForWaiting() {
        self.state.withLock { $0.asked }?.wait(atMost: Self.patience)
        let batch = self.state.withLock { state in
            state.asked = state.waiting?.findings
            return state.waiting.take()
        }
        guard let batch else { return }
        do throws(PosixError) { batch.findings.end(.success(try self.askNow(batch.wants))) } catch {
            batch.findings.end(.failure(error))
        }
    }

    private func askNow(_ wants: [FeedWant]) throws(PosixError) -> [FilesReply] {
        let inquiry = self.inquiry(for: wants)
        let reply = try Space.checked(self.store.carryOut(.ask(.changes(inquiry.question)), []).reply)
        guard case .followed(let answer, _) = reply, answer.findings.count == wants.count else { throw PosixError(EIO) }
        self.take(answer, to: inquiry)
        return answer.findings
    }

    // MARK: Changes

    func carryOut(
        _ request: MountRequest, _ contents: [UInt8]
    ) throws(PosixError) -> (reply: FilesReply, isRepeated: Bool) {
        guard request.isWrite, self.isFollowing else { return try self.store.carryOut(request, contents) }
        var isIncluded = false
        defer { if !isIncluded { self.distrust() } }
        let inquiry = self.inquiry(for: request.wants)
        let outcome = try self.store.carryOut(.following(inquiry.question, request), contents)
        guard case .followed(let answer, let reply) = outcome.reply else { return outcome }
        self.take(answer, to: inquiry)
        isIncluded = true
        return (reply, outcome.isRepeated)
    }

    func resolve(_ tag: EntityTag) throws(PosixError) -> CommitOutcome {
        defer { self.distrust() }
        return try self.store.resolve(tag)
    }

    func end(lease: UInt64?) { self.store.end(lease: lease) }
}
