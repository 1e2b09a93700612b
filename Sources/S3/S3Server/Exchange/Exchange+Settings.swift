import Chunks
import Files
import NIOHTTP1

/// The settings that only a bucket's administrator may change.
extension Exchange {
    /// Nil if the nodes do not know a command or query yet, during a rolling upgrade. No bucket has these settings then.
    static func ifUnderstood(_ call: () async throws -> FilesReply) async throws -> FilesReply? {
        do { return try await call() } catch FilesFailure.refused(.malformed) { return nil }
    }

    /// A snapshot has none of them.
    func value(of setting: BucketSetting, in bucket: Bucket) async throws -> [UInt8]? {
        guard bucket.snapshot == 0,
            case .settings(let settings) = try await self.node.ask(.settings(prefix: setting.name), in: bucket.group)
        else { return nil }
        return settings.first { $0.name == setting.name }?.value
    }

    func configure(_ setting: BucketSetting, _ value: [UInt8]?, of bucket: Bucket) async throws {
        guard self.mayAdminister(bucket) else {
            throw S3Error.accessDenied("Changing a bucket's \(setting) needs the root key, or the right admin.")
        }
        let reply = try await Self.ifUnderstood {
            try await self.commit(.configure(setting, value), to: bucket.group)
        }
        guard reply != nil else { throw S3Error.notUpgraded }
        self.audit("\(value == nil ? "remove" : "set") \(setting) of bucket \(bucket.name)")
    }

    func delete(_ setting: BucketSetting, of bucket: Bucket) async throws {
        if try await self.value(of: setting, in: bucket) != nil { try await self.configure(setting, nil, of: bucket) }
        try await self.answer(.noContent)
    }

    func getLifecycle(of bucket: Bucket) async throws {
        guard let lifecycle = try await self.value(of: .lifecycle, in: bucket).flatMap(Lifecycle.init(encoded:)) else {
            throw S3Error(.notFound, "NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist.")
        }
        try await self.answer(lifecycle.document)
    }

    func putLifecycle(of bucket: Bucket) async throws {
        // The document is parsed in memory, so one of more than 64 KiB is refused with 400.
        let lifecycle = try Lifecycle(try await self.document(limit: 64 << 10))
        try await self.configure(.lifecycle, lifecycle.encoded, of: bucket)
        try await self.answer(.ok)
    }

    func getVersioning(of bucket: Bucket) async throws {
        let status = try await self.value(of: .versioning, in: bucket)
        var document = XMLText()
        document.element("VersioningConfiguration", isRoot: true) { if let status { $0.element("Status", status) } }
        try await self.answer(document)
    }

    func putVersioning(of bucket: Bucket) async throws {
        let document = try await self.document()
        guard document.name == "VersioningConfiguration",
            let versioning = Versioning(rawValue: document.first("Status")?.value ?? "")
        else { throw S3Error.malformedXML }
        try document.allow(once: ["Status", "MfaDelete"])
        guard document.first("MfaDelete")?.value ?? "Disabled" == "Disabled" else {
            throw S3Error.notImplemented("MFA delete")
        }
        try await self.configure(.versioning, versioning.encoded, of: bucket)
        try await self.answer(.ok)
    }
}
