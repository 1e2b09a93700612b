import Chunks
import NIOHTTP1
import Replication

/// Encryption by the server. Kintsugi encrypts nothing at rest itself. It accepts and reports `AES256` while the operator declares
/// every node's volume encrypted, which is then true of every object. So nothing is stored with objects or buckets.
extension Exchange {
    static let encryptionHeader = "x-amz-server-side-encryption"
    private static let algorithm = "AES256"
    /// The nodes declare their volumes just after the cluster's first bucket is made.
    private static let declarationLooks = 30
    private static let declarationPause = Duration.milliseconds(100)

    private func areVolumesEncrypted() async throws -> Bool {
        try await self.server.chunks.nodesWithPlainVolumes().isEmpty
    }

    private func requireEncryptedVolumes() async throws {
        var plain = try await self.server.chunks.nodesWithPlainVolumes()
        for _ in 0..<Self.declarationLooks where !plain.isEmpty && self.server.chunks.hasEncryptedVolume {
            try await Task.sleep(for: Self.declarationPause)
            plain = try await self.server.chunks.nodesWithPlainVolumes()
        }
        guard let node = plain.first else { return }
        throw S3Error.notImplemented(
            "encryption by the server: it accepts \(Self.algorithm) only if every node is on an encrypted volume and has the "
                + "setting encrypted-volume=on, which node \(node.rawValue) lacks")
    }

    /// For a call that writes or reads an object: refuses an encryption that is not there, and reports the one that is.
    func settleEncryption() async throws {
        if let wanted = self.request.header(Self.encryptionHeader) {
            guard wanted == Self.algorithm else { throw Self.otherAlgorithm }
            try await self.requireEncryptedVolumes()
        } else if try await !self.areVolumesEncrypted() {
            return
        }
        self.successHeaders.append((Self.encryptionHeader, Self.algorithm))
    }

    private static let otherAlgorithm = S3Error.notImplemented(
        "encryption by the server other than \(Exchange.algorithm)")

    func getEncryption(of bucket: Bucket) async throws {
        guard try await self.areVolumesEncrypted() else {
            throw S3Error(
                .notFound, "ServerSideEncryptionConfigurationNotFoundError",
                "The server side encryption configuration was not found.")
        }
        var document = XMLText()
        document.element("ServerSideEncryptionConfiguration", isRoot: true) {
            $0.element("Rule") {
                $0.element("ApplyServerSideEncryptionByDefault") { $0.element("SSEAlgorithm", Self.algorithm) }
                $0.element("BucketKeyEnabled", "false")
            }
        }
        try await self.answer(document)
    }

    /// Accepts only the configuration that every bucket has anyway.
    func putEncryption(of bucket: Bucket) async throws {
        try await self.requireEncryptedVolumes()
        let document = try await self.document(limit: 64 << 10)
        guard document.name == "ServerSideEncryptionConfiguration", let rule = document.first("Rule"),
            let standard = rule.first("ApplyServerSideEncryptionByDefault")
        else { throw S3Error.malformedXML }
        try document.allow(once: ["Rule"])
        // A bucket key concerns only KMS.
        try rule.allow(once: ["ApplyServerSideEncryptionByDefault", "BucketKeyEnabled"])
        try standard.allow(once: ["SSEAlgorithm"])
        guard standard.first("SSEAlgorithm")?.value == Self.algorithm else { throw Self.otherAlgorithm }
        try await self.answer(.ok)
    }
}

extension Operation {
    /// Whether S3 names the object's encryption in the answer.
    var reportsEncryption: Bool {
        [.getObject, .putObject, .copyObject, .beginUpload, .putPart, .copyPart, .completeUpload].contains(self)
    }
}
