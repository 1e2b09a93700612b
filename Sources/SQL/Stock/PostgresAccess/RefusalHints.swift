package import PostgresMessages

/// Adds the remedy to those errors of one session for which PostgreSQL's own would be a superuser.
package struct RefusalHints: Sendable {
    private static let databases =
        "A space is one database. Create another with `kintsugi space create NAME --kind postgres`, and let the tests reuse "
        + "it, as with `manage.py test --keepdb`. docs/postgres.md has the steps for Django and Rails."
    private static let roles = "A cluster administrator can allow that with `kintsugi space alter NAME --allow-roles`."
    private static let extensions =
        "A cluster administrator can install it with `kintsugi space alter NAME --extensions`."
    private static let slots = "Slots are made, read and dropped over a connection with replication=database."

    private var editor = MessageEditor()
    /// By the beginning of the error's message.
    private let hints: [(message: String, hint: String)]

    package init(allowsRoles: Bool) {
        let always = [
            ("permission denied to create database", Self.databases),
            ("permission denied to create extension", Self.extensions),
            ("permission denied for function pg_create_logical_replication_slot", Self.slots),
            ("permission denied for function pg_drop_replication_slot", Self.slots),
            ("permission denied for function pg_logical_slot_", Self.slots),
        ]
        self.hints = always + (allowsRoles ? [] : [("permission denied to create role", Self.roles)])
    }

    /// Returns what to pass to the client.
    package mutating func serverSent(_ bytes: [UInt8]) throws(MessageScanner.Malformed) -> [UInt8] {
        let hints = self.hints
        return try self.editor.edit(bytes) { kind in
            kind == "E"
        } replacement: { _, body in
            let fields = body.split(separator: 0)
            guard body.count < MessageEditor.maxInspectedBytes,
                let hint = hints.first(where: { known in fields.contains { $0.starts(with: ("M" + known.message).utf8) }
                })?.hint
            else { return nil }
            let amended =
                fields.filter { $0.first != UInt8(ascii: "H") }.map(Array.init) + [Array(("H" + hint).utf8), []]
            return MessageEditor.message("E", amended.flatMap { $0 + [0] })
        }
    }
}
