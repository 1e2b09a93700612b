package import AdminAPI
import ByteText
package import Replication

/// What the operator has asked for.
package struct Specification: Codable, Equatable, Sendable {
    /// A change that would exceed this many extensions is refused. The limit bounds the specification, which is part of
    /// the replicated record, and of which each `alter` command carries two.
    package static let maxExtensions = 64
    /// A change that would exceed this many settings is refused, for the same reason as with `maxExtensions`.
    package static let maxSettings = 128
    package static let maxOriginBytes = 256
    /// A locale that sorts by code point like the default, but knows only the letters of ASCII.
    package static let plainLocale = "C"

    private var strategyName = Strategy.consensus.name
    /// PostgreSQL's major version.
    package var version: Int
    package var copies: Int
    package var minCopies: Int?
    package var maxLagBytes = MaxLag().bytes
    package var extensions: [String] = []
    package var settings: [String: String] = [:]
    /// Counts changes of `settings` and `decodes`.
    package var settingsVersion = 0

    // From version 8 on.

    /// A language tag for ICU, or from version 10 on `plainLocale`. Nil is `C.UTF-8`, which sorts by code point.
    package var locale: String?
    /// Whether the owner may create roles. Nil takes the default of PostgreSQL's version.
    package var allowsRoles: Bool?
    /// True if the space offers logical decoding, and otherwise nil. It is never false.
    package var decodes: Bool?

    // From version 10 on.

    /// Where the cluster's archive has the files of its first copy. Nil begins with an empty database.
    package var origin: String?

    package init(version: Int, copies: Int) {
        self.version = version
        self.copies = copies
    }

    package var strategy: Strategy {
        get { Strategy(name: self.strategyName) ?? .consensus }
        set { self.strategyName = newValue.name }
    }

    /// The fewest copies with which a space of `copies` copies still commits.
    package func needed(of copies: Int) -> Int {
        // Under `consensus`, `minCopies` can only raise the majority. With fewer, two disjoint sets of copies could
        // each commit.
        self.strategy == .consensus ? max(self.minCopies ?? 0, copies / 2 + 1) : self.minCopies ?? (copies + 1) / 2
    }

    func quorum(of members: [Int]) -> CommitQuorum {
        switch self.strategy {
        case .consensus: CommitQuorum(members: members, size: self.needed(of: members.count))
        case .inSync: CommitQuorum(members: members, size: members.count)
        case .primaryBackup: CommitQuorum(members: members, size: members.count, lag: self.maxLagBytes)
        }
    }

    /// - Parameter nodes: how many the cluster has.
    package func changed(by change: SpaceSettings, nodes: Int) throws(AdminError) -> Specification {
        var changed = self
        guard change.maxMemory == nil, change.maxMemoryPolicy == nil else {
            throw .refused("a space of kind postgres has no quota and does not evict")
        }
        changed.strategyName = change.strategy?.text ?? self.strategyName
        changed.copies = change.copies ?? self.copies
        changed.minCopies = change.minCopies ?? self.minCopies
        changed.maxLagBytes = change.maxLag?.bytes ?? self.maxLagBytes
        changed.extensions = Set(self.extensions + (change.extensions ?? []))
            .subtracting(change.droppedExtensions ?? []).sorted()
        changed.allowsRoles = change.allowsRoles ?? self.allowsRoles
        // `false` is stored as nil, so that switching decoding off gives the same specification as never having had it.
        if let decodes = change.decodes { changed.decodes = decodes ? true : nil }
        if let locale = change.locale { changed.locale = try Self.languageTag(of: locale) }
        // Before version 10, `plainLocale` was a name for the default, so an existing space accepts it as no change.
        if self.version != 0, self.locale == nil, changed.locale == Self.plainLocale { changed.locale = nil }
        // Version 0 is a space that is being created. In any other, the indexes are sorted by the present locale.
        guard self.version == 0 || changed.locale == self.locale else {
            throw .refused("the locale is fixed when a space is created: create another, and import this one")
        }
        let named = (change.updatedExtensions ?? []) + (change.droppedExtensions ?? [])
        guard named.allSatisfy(PostgresSetting.isName), named.count <= Self.maxExtensions else {
            throw .refused("name at most \(Self.maxExtensions) extensions, each with 1 to 63 of a-z 0-9 . _ -")
        }
        for text in change.parameters ?? [] {
            let setting = try PostgresSetting(text)
            changed.settings[setting.name] = setting.value
        }
        // Each copy reports the version that it has in effect, which shows who has yet to reload or restart.
        if changed.settings != self.settings || changed.decodes != self.decodes { changed.settingsVersion += 1 }
        // Only a number that this change asks for is checked, so a space whose cluster has shrunk can still be altered.
        guard change.copies ?? nodes <= nodes else {
            throw .refused("\(changed.copies) copies need as many nodes, and there are \(nodes): add one first")
        }
        guard change.maxLag == nil || changed.strategy == .primaryBackup else {
            throw .refused("\(changed.strategyName) has no max-lag: nothing is lost under it")
        }
        try changed.validate()
        return changed
    }

    /// ICU sorts alike on every node, while the C library's locales have to be generated on each. So `en_US.UTF-8` is `en-US`.
    private static func languageTag(of locale: String) throws(AdminError) -> String? {
        let (name, encoding) = locale.cut(at: ".") ?? (locale, "UTF-8")
        let tag = name.fields("_", keepingEmpty: true).joined(separator: "-")
        guard ["utf-8", "utf8"].contains(encoding.lowercased()), PostgresSetting.isName(tag) else {
            throw .refused("a locale is a language tag such as en-US or de, and its encoding is always UTF-8")
        }
        guard ["C", "POSIX"].contains(tag) else { return tag }
        return name == locale ? Self.plainLocale : nil
    }

    private func validate() throws(AdminError) {
        guard Strategy(name: self.strategyName) != nil else {
            throw .refused("the strategy is consensus, in-sync or primary-backup")
        }
        guard self.copies >= 1, (1...self.copies).contains(self.minCopies ?? 1) else {
            throw .refused("a space has at least one copy, and min-copies is not more than copies")
        }
        guard self.strategy == .consensus || self.copies > 1 else {
            throw .refused("\(self.strategyName) needs two copies or more")
        }
        guard self.maxLagBytes > 0 else { throw .refused("max-lag cannot be 0: in-sync is for that") }
        guard self.extensions.allSatisfy(PostgresSetting.isName) else {
            throw .refused("an extension's name has 1 to 63 of a-z 0-9 . _ -")
        }
        guard self.extensions.count <= Self.maxExtensions, self.settings.count <= Self.maxSettings else {
            throw .refused("a space has at most \(Self.maxExtensions) extensions and \(Self.maxSettings) settings")
        }
    }
}
