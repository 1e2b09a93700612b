internal import Replication

/// The bucket as a whole: its settings, and its end.
extension FilesMachine {
    func value(of setting: BucketSetting) -> [UInt8]? { self.map[Key.setting(setting.name)] }

    func configure(_ setting: BucketSetting, _ value: [UInt8]?, at time: WallTime) throws(FilesReply.Refusal) {
        switch setting {
        case .policy, .acl: break
        case .versioning: guard value.flatMap(Versioning.init(encoded:)) != nil else { throw .malformed }
        case .lifecycle:
            guard let lifecycle = Lifecycle(encoded: value ?? Lifecycle().encoded) else { throw .malformed }
            self.sweep = lifecycle.rules.contains(where: \.isEnabled) ? Sweep(due: time) : nil
            self.map[Key.sweepSharesFiles] = nil
        }
        self.map[Key.setting(setting.name)] = value
        self.decodeSettings()
    }

    func decodeSettings() {
        self.versioning = self.value(of: .versioning).flatMap(Versioning.init(encoded:))
        self.lifecycle = self.value(of: .lifecycle).flatMap(Lifecycle.init(encoded:)) ?? Lifecycle()
    }

    /// The first step of deleting a bucket. A query would not do:
    ///
    /// 1. DeleteBucket finds the bucket empty.
    /// 2. A PUT is acknowledged.
    /// 3. The space is dropped.
    func close() throws(FilesReply.Refusal) {
        guard self.fileCount == 0, self.snapshots.isEmpty, self.firstKeyWithHistory(from: []) == nil else {
            throw .notEmpty
        }
        self.map[Key.closed] = [1]
    }

    func checkIsOpen(for command: FilesCommand) throws(FilesReply.Refusal) {
        switch command {
        case .write, .completeUpload, .restore, .snapshot, .leased(_, .create), .leased(_, .patch):
            guard self.fileCount > 0 || self.map[Key.closed] == nil else { throw .closed }
        default: break
        }
    }

    func withAccess(_ reply: FilesReply) -> FilesReply {
        .withAccess(policy: self.value(of: .policy) ?? [], acl: self.value(of: .acl) ?? [], reply)
    }

    /// Adds to a reply about a file what the bucket's settings say of it, if anything.
    func noting(_ reply: FilesReply, of file: UInt64, at key: [UInt8], isCurrent: Bool = true) -> FilesReply {
        guard self.versioning != nil || !self.lifecycle.rules.isEmpty else { return reply }
        let record = self.record(file).asObject(moved: self.names.lastMove(along: key))
        let notes = ObjectNotes(
            version: self.versioning == nil ? nil : record.version, isDeleteMarker: record.isDeleteMarker,
            expiry: isCurrent ? self.lifecycle.expiry(of: record, at: key) : nil)
        return .noted(notes, reply)
    }
}
