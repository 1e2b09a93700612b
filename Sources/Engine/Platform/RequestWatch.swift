import CKintsugi
import Glibc
package import Replication
import Synchronization

/// A name that a signal handler can read. It is never freed, so only the first `limit` different ones are kept.
package struct CrashLabel: @unchecked Sendable {
    // @unchecked: the text never changes.
    private static let limit = 16_384
    private static let known = Mutex<[String: CrashLabel]>([:])

    private(set) var text: UnsafePointer<CChar>?

    package init() {}

    package init(literal: StaticString) {
        guard literal.hasPointerRepresentation else { return }
        self.text = UnsafeRawPointer(literal.utf8Start).assumingMemoryBound(to: CChar.self)
    }

    package init(_ name: String) {
        self = Self.known.withLock { known in
            if known[name] == nil, known.count < Self.limit, name.utf8.count <= 256 {
                known[name, default: CrashLabel()].text = UnsafePointer(strdup(name))
            }
            return known[name] ?? CrashLabel()
        }
    }
}

package struct BannedRequest: Error {
    package var reason: String
}

/// Runs clients' requests so that a crash is blamed on them, and refuses those that are banned for that.
package struct RequestWatch: Sendable {
    private static let banCount = Atomic(0)
    private static let bans = Mutex<[Ban]>([])

    private let scope: UInt64
    private let space: CrashLabel
    private let user: CrashLabel

    package init(in group: GroupID, user: CrashLabel = CrashLabel()) {
        self.scope = group.rawValue
        self.space = CrashLabel()
        self.user = user
    }

    package init(in space: String, user: String?) {
        self.scope = Fingerprint(of: space.utf8).hash
        self.space = CrashLabel(space)
        self.user = user.map { CrashLabel($0) } ?? CrashLabel()
    }

    /// For the whole process, like its signal handlers.
    package static func enforce(_ bans: [Ban]) {
        Self.bans.withLock { $0 = bans }
        Self.banCount.store(bans.count, ordering: .relaxed)
    }

    package static var hasBans: Bool { Self.banCount.load(ordering: .relaxed) > 0 }

    /// Why the request is refused, if it is. It takes no lock unless some request is banned.
    package func ban(on request: UnsafeRawBufferPointer) -> String? {
        guard Self.hasBans else { return nil }
        return Self.bans.withLock { $0 }.reason(for: request, in: self.scope)
    }

    package func check(_ request: [UInt8]) throws(BannedRequest) {
        if let reason = request.withUnsafeBytes(self.ban) { throw BannedRequest(reason: reason) }
    }

    /// Until this thread calls `end`. The bytes have to stay valid meanwhile.
    package func begin(_ name: StaticString, _ request: UnsafeRawBufferPointer) {
        var work = self.work(CrashLabel(literal: name), request)
        kintsugi_begin_work(&work)
    }

    package func end() { kintsugi_end_work() }

    /// - Parameter request: bytes that are the same when the client retries.
    package func run<Result>(_ name: StaticString, _ request: [UInt8], _ body: () throws -> Result) throws -> Result {
        try self.check(request)
        return try request.withUnsafeBytes { bytes in
            var outer = kintsugi_current_work()
            self.begin(name, bytes)
            defer { kintsugi_begin_work(&outer) }
            return try body()
        }
    }

    package func sender(of request: [UInt8]) -> Sender {
        Sender(user: self.user, request: Fingerprint(of: request, in: self.scope))
    }

    /// As `run` for the calling task, but not for its children. It is also the sender of their commands.
    package func runInTask(_ name: String, _ request: [UInt8], _ body: () async throws -> Void) async throws {
        try self.check(request)
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: request.count, alignment: 1)
        defer { bytes.deallocate() }
        bytes.copyBytes(from: request)
        var work = self.work(CrashLabel(name), UnsafeRawBufferPointer(bytes))
        let slot = kintsugi_begin_task_work(&work)
        defer { kintsugi_end_task_work(slot) }
        try await self.sender(of: request).act(body)
    }

    /// For a part of this thread's request that another thread runs, while this one waits.
    package static func handOver<Result>(_ body: @escaping () throws -> Result) -> () throws -> Result {
        var work = kintsugi_current_work()
        return {
            kintsugi_begin_work(&work)
            defer { kintsugi_end_work() }
            return try body()
        }
    }

    private func work(_ name: CrashLabel, _ request: UnsafeRawBufferPointer) -> kintsugi_work {
        kintsugi_work(
            kind: KINTSUGI_REQUEST, name: name.text, space: self.space.text, user: self.user.text,
            bytes: request.baseAddress, length: request.count, scope: self.scope, client: 0, index: 0, origin: 0,
            run: 0, sequence: 0)
    }
}
