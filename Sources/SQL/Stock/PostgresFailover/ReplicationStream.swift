package import PostgresMessages

/// Follows one replication connection as it passes a node. That shows how a standby does even while it takes no SQL.
package struct ReplicationStream: Sendable {
    package struct Status: Equatable, Sendable {
        package var flushed: LSN
        package var replayed: LSN
    }

    /// A standby that is further behind is not shown as in service.
    private static let maxLag: LSN = 16 << 20

    /// The standby streams the timeline of the term, and not an earlier one.
    package private(set) var isOnTimeline = false
    package private(set) var status: Status?
    /// How often the standby has asked for WAL, and has reported its status.
    package private(set) var requests = 0
    package private(set) var statuses = 0
    /// How many of the status reports were a `diskNotice`.
    package private(set) var diskNotices = 0
    private var isStreaming = false
    private let ownTimeline: [UInt8]
    private var fromStandby = MessageScanner()
    private var fromPrimary = MessageScanner()
    private var isIdentifying = false
    /// Where the primary's WAL ended when the standby connected, and when it last sent some.
    private var firstEnd: LSN?
    private var latestEnd: LSN?

    package init(term: Int) { self.ownTimeline = Array(" TIMELINE \(term)\0".utf8) }

    /// Whether the standby has all WAL that the primary had when it connected. That includes whatever an earlier run of
    /// the standby has acknowledged.
    package var hasCaughtUp: Bool {
        // A position on an earlier timeline may name WAL that the primary does not have, so it proves nothing.
        guard self.isOnTimeline, let status, let firstEnd else { return false }
        return status.flushed >= firstEnd
    }

    package var keepsUp: Bool {
        guard self.isOnTimeline, let status else { return false }
        // A primary that has sent no WAL yet is idle, and its end is still the one from the connection's start.
        guard let latestEnd else { return self.hasCaughtUp }
        let lag = latestEnd - min(latestEnd, status.flushed)
        return lag < Self.maxLag
    }

    /// What the standby's node sends while the standby waits for its disk: the last status again, with the time 0. Nil if no
    /// message can be put in now.
    package var diskNotice: [UInt8]? {
        // Bytes that were put into the middle of a message, or before streaming has begun, would break the protocol.
        guard let status, self.isStreaming, self.fromStandby.isBetweenMessages else { return nil }
        let fields = [status.flushed, status.flushed, status.replayed, 0]
        let bytes = fields.flatMap { field in withUnsafeBytes(of: field.bigEndian) { Array($0) } }
        let asksForReply: UInt8 = 0
        return MessageEditor.message("d", [UInt8(ascii: "r")] + bytes + [asksForReply])
    }

    /// Takes the bytes that the standby sends after its startup packet.
    package mutating func standbySent(_ bytes: [UInt8]) throws(MessageScanner.Malformed) {
        var scanner = self.fromStandby
        try scanner.scan(bytes) { kind, body in
            self.isStreaming = kind == "d"
            if kind == "Q" {
                self.isIdentifying = body.starts(with: "IDENTIFY_SYSTEM".utf8)
                self.isOnTimeline = body.suffix(self.ownTimeline.count).elementsEqual(self.ownTimeline)
                // A new command may ask for another timeline, to which the last status does not apply.
                self.status = nil
                if body.starts(with: "START_REPLICATION".utf8) { self.requests += 1 }
            }
            // A status message is "r", followed by how far the standby has written, flushed and replayed.
            guard kind == "d", body.first == UInt8(ascii: "r"), body.count >= 25 else { return }
            self.status = Status(
                flushed: body.dropFirst(9).prefix(8).bigEndian, replayed: body.dropFirst(17).prefix(8).bigEndian)
            self.statuses += 1
            if body.count >= 33, body.dropFirst(25).prefix(8).bigEndian == 0 { self.diskNotices += 1 }
        }
        self.fromStandby = scanner
    }

    package mutating func primarySent(_ bytes: [UInt8]) throws(MessageScanner.Malformed) {
        var scanner = self.fromPrimary
        try scanner.scan(bytes) { kind, body in
            // The third column of the answer to `IDENTIFY_SYSTEM` is where the primary's WAL ends.
            if kind == "D", self.isIdentifying, self.firstEnd == nil {
                self.firstEnd = body.columns.dropFirst(2).first.flatMap { LSN(postgres: $0) }
            }
            // A WAL message is "w", followed by where its bytes begin and where the primary's WAL ends.
            guard kind == "d", body.first == UInt8(ascii: "w"), body.count >= 17 else { return }
            self.latestEnd = body.dropFirst(9).prefix(8).bigEndian
        }
        self.fromPrimary = scanner
    }
}
