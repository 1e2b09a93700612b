/// Changes what only a superuser could restore of a dump.
package struct DumpEditor {
    /// Of the entries so far.
    package private(set) var owners: Set<String> = []
    private let presentSchemas: Set<[UInt8]>
    private let monitoringFunctions: [String]
    private var path = RestorePath()
    private var constraints = LateConstraints()

    /// - Parameter presentSchemas: those that the administrator's extensions have created.
    package init(presentSchemas: [String], monitoringFunctions: [String]) {
        self.presentSchemas = Set(presentSchemas.map { Array($0.utf8) })
        self.monitoringFunctions = monitoringFunctions
    }

    package mutating func edit(_ entry: inout DumpEntry) {
        let name = entry.name ?? []
        let owner = String(decoding: entry.owner ?? [], as: UTF8.self)
        self.owners.insert(owner)
        // Without an owner it stays with the restorer, and goes to the common owner in the end.
        if [Role.superuser, Role.operators].contains(owner) { entry.owner = [] }
        switch entry.kind {
        // The header has these.
        case "ACL" where entry.isGrant(onOneOf: self.monitoringFunctions): entry.omit()
        case "ACL": entry.definition = entry.definition.map(Self.withRoleInsteadOfSession)
        case "SCHEMA" where self.presentSchemas.contains(name): entry.omit()
        // `RestoreScript` may have made it for an extension.
        case "SCHEMA" where entry.definition?.starts(with: "CREATE SCHEMA ".utf8) == true:
            entry.definition?.insert(contentsOf: "IF NOT EXISTS ".utf8, at: "CREATE SCHEMA ".utf8.count)
        case "COMMENT" where name.starts(with: "EXTENSION ".utf8) || self.isPresentSchema(name): entry.definition = []
        default: break
        }
        self.constraints.edit(&entry)
        self.path.set(in: &entry)
    }

    /// The statements that have to follow the last entry.
    package var conclusion: String { self.constraints.conclusion }

    private func isPresentSchema(_ object: [UInt8]) -> Bool {
        object.starts(with: "SCHEMA ".utf8)
            && self.presentSchemas.contains(Array(object.dropFirst("SCHEMA ".utf8.count)))
    }

    /// A grant that a grantee has passed on is made in that grantee's name.
    private static func withRoleInsteadOfSession(_ statements: [UInt8]) -> [UInt8] {
        let replacements = [
            ("SET SESSION AUTHORIZATION ", "SET ROLE "), ("RESET SESSION AUTHORIZATION;", "RESET ROLE;"),
        ]
        let newline = UInt8(ascii: "\n")
        let lines = statements.split(separator: newline, omittingEmptySubsequences: false).map { line -> [UInt8] in
            guard let (old, new) = replacements.first(where: { line.starts(with: $0.0.utf8) }) else {
                return Array(line)
            }
            return Array(new.utf8) + line.dropFirst(old.utf8.count)
        }
        return Array(lines.joined(separator: [newline]))
    }
}
