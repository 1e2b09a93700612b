package import PostgresMessages

/// Refuses one session's statements that add data while the disk is down to its reserve, or the space is at its
/// `max-disk`.
///
/// Such a statement is replaced by one that fails, so PostgreSQL runs those before it, aborts the transaction and skips the rest
/// of a pipeline as it would for any error. That error is then replaced by `53100`.
package struct GrowthGuard: Sendable {
    private static let marker = Array("kintsugi_disk_full".utf8)
    private static let cancellation = Array("Mcanceling statement due to user request\0".utf8)
    /// How many prepared statements that add data are remembered. Further ones are refused only by cancelling them.
    private static let maxStatements = 10_000

    /// A statement that fails on an unknown column. A syntax error would not do, because it would also stop the earlier
    /// statements of its query, such as `BEGIN`.
    private static let failingStatement = Array("\n;SELECT ".utf8) + marker + [0]
    /// A `Parse` message that fails. It has a name, so that it does not replace the session's unnamed statement.
    private static let failingParse = MessageEditor.message("P", marker + [0] + marker + [0, 0, 0])
    private static let refusal = MessageEditor.message(
        "E",
        [
            "SERROR", "VERROR", "C53100",
            "Mthe disk is almost full or the space has reached its max-disk, so statements that add data are refused",
            "HDROP or TRUNCATE a table, make room on the disk, or raise max-disk. Writes then resume.", "",
        ].flatMap { Array($0.utf8) + [0] })

    private var requests = MessageEditor()
    private var replies = MessageEditor()
    /// The names of the prepared statements that add data.
    private var growing: Set<[UInt8]> = []
    private var hasRefused = false

    package init() {}

    /// Returns what to pass to the server.
    package mutating func clientSent(_ bytes: [UInt8], isRefusing: Bool) throws(MessageScanner.Malformed) -> [UInt8] {
        var editor = self.requests
        defer { self.requests = editor }
        return try editor.edit(bytes) { kind in
            // Statements are followed from `Parse` to `Close` even while there is room. A `Bind` has only the
            // statement's name, and may come when the disk has filled up.
            let namesStatement = kind == "P" || kind == "C"
            let runsStatement = kind == "Q" || kind == "B"
            return namesStatement || isRefusing && runsStatement
        } replacement: { kind, body in
            let replacement = self.replacement(for: kind, body)
            if replacement != nil { self.hasRefused = true }
            return replacement
        }
    }

    /// Returns what to pass to the client.
    ///
    /// - Parameter hasCancelled: the node has lately cancelled statements for lack of room.
    package mutating func serverSent(_ bytes: [UInt8], hasCancelled: Bool) throws(MessageScanner.Malformed) -> [UInt8] {
        let isExpected = self.hasRefused || hasCancelled
        return try self.replies.edit(bytes) { kind in
            isExpected && kind == "E"
        } replacement: { _, body in
            let isOwnFailure = body.contains(Self.marker)
            // Unless the node has cancelled statements, a cancellation is the client's own, and keeps its error.
            let isRefusal = isOwnFailure || hasCancelled && body.contains(Self.cancellation)
            return isRefusal ? Self.refusal : nil
        }
    }

    /// The message to send in place of a `Query` (Q) or `Bind` (B) that adds data, or nil to pass the message on. A
    /// `Parse` (P) or `Close` (C) only updates `growing`.
    private mutating func replacement(for kind: Unicode.Scalar, _ body: ArraySlice<UInt8>) -> [UInt8]? {
        let first = body.prefix { $0 != 0 }
        let rest = body.dropFirst(first.count + 1)
        switch kind {
        case "Q":
            guard let before = StatementEffect.statementsBeforeGrowth(in: first) else { return nil }
            return MessageEditor.message("Q", Array(before) + Self.failingStatement)
        case "B": return self.growing.contains(Self.name(rest.prefix { $0 != 0 })) ? Self.failingParse : nil
        case "C" where first.first == UInt8(ascii: "S"): self.growing.remove(Self.name(first.dropFirst()))
        // A name can be prepared again for another statement, which must not be refused for its predecessor.
        case "P" where StatementEffect(sql: rest, isSingle: true) != .grows: self.growing.remove(Self.name(first))
        case "P" where self.growing.count < Self.maxStatements: self.growing.insert(Self.name(first))
        default: break
        }
        return nil
    }

    /// PostgreSQL tells names apart by their first 63 bytes.
    private static func name(_ bytes: ArraySlice<UInt8>) -> [UInt8] { Array(bytes.prefix(63)) }
}
