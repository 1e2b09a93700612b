import Files
import Replication
import Testing

let day: UInt64 = 86_400

extension FilesMachine {
    /// With the newest entry version.
    @discardableResult
    func run(_ command: FilesCommand, at seconds: UInt64 = 1) -> FilesReply {
        self.send(command, at: seconds, version: Feature.bucketSettings.version)
    }

    @discardableResult
    func upload(_ key: String, _ contents: String = "x", metadata: String = "", at seconds: UInt64 = 1) -> FilesReply {
        self.run(
            .write(.bytes(bytes(contents)), to: .object(key: bytes(key), .none), .none, metadata: bytes(metadata)),
            at: seconds)
    }

    func setVersioning(_ versioning: Versioning) {
        #expect(self.run(.configure(.versioning, versioning.encoded)) == .done)
    }

    func setRule(at seconds: UInt64 = 1, _ edit: (inout Lifecycle.Rule) -> Void) {
        var rule = Lifecycle.Rule()
        edit(&rule)
        #expect(self.run(.configure(.lifecycle, Lifecycle(rules: [rule]).encoded), at: seconds) == .done)
    }

    /// Entries without commands, one a second while the state asks for them.
    func idle(from seconds: UInt64, entries: UInt64 = 100) {
        for second in seconds..<seconds + entries {
            var call = Call(index: 1, time: WallTime(nanoseconds: .seconds(second)), random: 0)
            guard let due = self.nextChange, due <= call.time else { return }
            self.advance(&call)
        }
    }

    /// - Parameter afterPage: may change the state.
    func allVersions(_ listing: FilesQuery.Listing = .init(), afterPage: (VersionPage) -> Void = { _ in })
        -> [VersionPage.Version]
    {
        var (listing, all, next) = (listing, [VersionPage.Version](), ObjectName?.some(ObjectName([])))
        while let after = next, all.count < 10_000 {
            listing.after = after.key
            guard case .versions(let page) = self.ask(.versions(listing, after: after.version)) else { break }
            all += page.versions
            next = page.next
            afterPage(page)
        }
        return all
    }

    func text(_ query: FilesQuery) -> String? {
        guard case .object(_, _, _, let pieces) = self.ask(query).withoutNotes, case .bytes(let bytes)? = pieces.first
        else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    func text(of version: VersionPage.Version) -> String? {
        self.text(.version(key: version.key, version.id, .all, limit: 100))
    }
}
