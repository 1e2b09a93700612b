/// Names a command within its group, however often it was sent.
package struct CommandKey: Hashable, Sendable, BitwiseCopyable {
    package var origin: NodeID
    package var run: Run
    package var sequence: UInt64

    package init(origin: NodeID, run: Run, sequence: UInt64) {
        self.origin = origin
        self.run = run
        self.sequence = sequence
    }
}

/// A place in a log, between two bytes of an entry's payload.
package struct LogPoint: Hashable, Comparable, Sendable, BitwiseCopyable {
    package var entry: LogPosition
    package var offset: UInt32

    package init(_ entry: LogPosition = LogPosition(), offset: UInt32 = 0) {
        self.entry = entry
        self.offset = offset
    }

    package init(after entry: LogPosition) { self.init(entry, offset: .max) }

    package static func < (a: Self, b: Self) -> Bool { a.entry == b.entry ? a.offset < b.offset : a.entry < b.entry }
}

/// A replica's proof of how far it has ever applied its log.
package struct Reach: Equatable, Sendable, BitwiseCopyable {
    /// No run of this node has finished a command from here on, nor has any node that had left by `rosterVersion`.
    package var point: LogPoint
    package var rosterVersion: UInt64

    package init(_ point: LogPoint, rosterVersion: UInt64) {
        self.point = point
        self.rosterVersion = rosterVersion
    }
}

/// Recognizes a request without keeping its keys or values.
package struct Fingerprint: Hashable, Sendable, BitwiseCopyable {
    package var length: UInt64
    package var hash: UInt64

    package init(length: UInt64, hash: UInt64) {
        self.length = length
        self.hash = hash
    }

    /// FNV-1a, which the signal handler computes too. `scope` stands for the request's space.
    package init(of bytes: some Collection<UInt8>, in scope: UInt64 = 0) {
        let hash = bytes.reduce(0xcbf2_9ce4_8422_2325 ^ scope) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        self.init(length: UInt64(bytes.count), hash: hash)
    }
}

/// A request that a node refuses, because of two crashes on it.
package struct Ban: Equatable, Sendable {
    package var request: Fingerprint
    package var until: WallTime
    /// For the client.
    package var reason: String

    package init(on request: Fingerprint, until: WallTime, reason: String) {
        self.request = request
        self.until = until
        self.reason = reason
    }
}

extension [Ban] {
    /// Reads the bytes only if a banned request has their length.
    package func reason(for request: UnsafeRawBufferPointer, in scope: UInt64) -> String? {
        guard self.contains(where: { $0.request.length == request.count }) else { return nil }
        let fingerprint = Fingerprint(of: request, in: scope)
        return self.first { $0.request == fingerprint }?.reason
    }
}

/// What a run left behind when it crashed.
package struct CrashNote: Sendable {
    package enum Cause: Sendable {
        case bug
        /// The host does not overcommit, or the process has a limit.
        case failedAllocation
        /// No handler ran, as when the kernel kills for memory. The note is what a `ReplayRecorder` had last.
        case killed
    }

    package var cause = Cause.bug
    package var build: String
    package var run: RunMark
    package var time: WallTime
    /// For the ledger, in short sentences.
    package var summary: [String] = []
    /// What the crashing thread was running, if anything.
    package var request: Fingerprint?
    /// The client's request that this node had made it for, if they differ.
    package var clientRequest: Fingerprint?
    /// What the thread was running, if that was in a log.
    package var command: (group: GroupID, key: CommandKey)?
    /// Empty unless the core's own thread crashed: otherwise it went on while the note was written.
    package var reaches: [GroupID: Reach] = [:]

    package init(build: String, run: RunMark, time: WallTime) {
        self.build = build
        self.run = run
        self.time = time
    }
}
