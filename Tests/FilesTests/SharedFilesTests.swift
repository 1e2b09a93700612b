import Files
import Replication
import Testing

/// Where S3 meets mounts, with entries that have `Feature.agreeingFiles` and with earlier ones.
@Suite struct SharedFilesTests {
    private static let versions = [Feature.inodes.version, Feature.agreeingFiles.version]
    private static let secret = bytes("x-amz-meta-mode:16832\nx-amz-meta-uid:1234\n")
    private static let mountTag = EntityTag(md5: Hash128(low: 77, high: 1), parts: EntityTag.mountParts)

    private let machine = FilesMachine.fresh()

    private func mount(_ command: InodeCommand, at seconds: UInt64 = 1, version: UInt16) {
        let reply = self.machine.send(.leased(MountLease.unfenced, command), at: seconds, version: version)
        if case .refused = reply { Issue.record("\(command) gives \(reply)") }
    }

    private func create(_ key: String, metadata: [UInt8] = [], version: UInt16) {
        self.mount(
            .create(key: bytes(key), Self.mountTag, metadata: metadata, contents: [], serial: 0), version: version)
    }

    private func status(_ name: String, in directory: String = "") -> FileDescription? {
        let reply = self.machine.ask(.inode(.find(directory: bytes(directory), name: bytes(name))))
        return if case .entries(let entries, _) = reply { entries.first?.file } else { nil }
    }

    @Test(arguments: Self.versions)
    func aRuleCountsFromTheMove(version: UInt16) {
        for key in ["trash/", "file", "folder/", "folder/file"] { self.create(key, version: version) }
        for key in ["file", "folder/"] {
            self.mount(
                .rename(key: bytes(key), to: bytes("trash/" + key), mayReplace: false), at: 10 * day, version: version)
        }
        self.machine.setRule(at: 10 * day) { $0.days = 7 }
        self.machine.idle(from: 10 * day)
        guard version == Feature.agreeingFiles.version else { return #expect(self.machine.keys() == []) }
        #expect(self.machine.keys() == ["trash/file", "trash/folder/", "trash/folder/file"])
        for directory in ["trash/", "trash/folder/"] {
            #expect(self.status("file", in: directory)?.modified.nanoseconds == .seconds(1))
        }
        self.machine.idle(from: 18 * day)
        #expect(self.machine.keys() == [])
    }

    @Test(arguments: Self.versions, ["expire", "delete", "replace"])
    func aDirectoryWithEntriesKeepsItsOwner(version: UInt16, cause: String) {
        self.create("home/", metadata: Self.secret, version: version)
        self.machine.upload("home/fresh", at: 10 * day)
        var rule = Lifecycle.Rule()
        rule.days = 7
        let command: FilesCommand =
            switch cause {
            case "expire": .configure(.lifecycle, Lifecycle(rules: [rule]).encoded)
            case "delete": .remove([bytes("home/")], .none)
            default: .write(.bytes([]), to: .object(key: bytes("home/"), .none), .none, metadata: [])
            }
        self.machine.send(command, at: 10 * day, version: version)
        self.machine.idle(from: 10 * day)
        #expect(self.machine.keys().contains("home/") == (cause == "replace"))
        #expect(self.status("home")?.metadata == (version == Feature.agreeingFiles.version ? Self.secret : []))
    }

    @Test func keptAttributesGoWithTheirDirectory() {
        let (version, empty) = (Feature.agreeingFiles.version, FilesMachine.fresh())
        self.create("home/", metadata: Self.secret, version: version)
        for machine in [self.machine, empty] {
            machine.upload("home/a")
            machine.send(.remove([bytes("home/"), bytes("home/a")], .none), version: version)
        }
        #expect(self.machine.usedMemory == empty.usedMemory)
    }

    @Test func aCopyReplacesOneLinkAndAMountsCommitChangesAll() throws {
        let version = Feature.agreeingFiles.version
        self.create("a", version: version)
        let inode = try #require(self.status("a")?.status?.inode)
        self.mount(.link(InodeAddress(inode, key: bytes("a")), to: bytes("b")), version: version)
        func write(_ text: String, to destination: ContentDestination, version: UInt16) -> FilesReply {
            self.machine.send(
                .write(.bytes(bytes(text)), to: destination, Self.mountTag, metadata: []), version: version)
        }
        _ = write("commit", to: .object(key: bytes("a"), .none), version: version)
        #expect(
            write("copy", to: .copy(key: bytes("a"), .none), version: Feature.inodes.version) == .refused(.malformed))
        _ = write("copy", to: .copy(key: bytes("a"), .none), version: version)
        #expect(["a", "b"].map { self.machine.contents(bytes($0)) } == [bytes("copy"), bytes("commit")])
    }
}
