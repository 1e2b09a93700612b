import ByteText
import Digests
import NIOHTTP1

/// The fields of a browser's upload. Its signature, of version 4 or 2, covers the policy, and the policy covers the fields.
struct UploadForm: RequestSignature {
    let accessKey: String
    let payload = Payload.unsigned
    let policy: String
    /// With the bucket that the form was sent to, and with the file's name filled in.
    let fields: [String: String]
    private let signature: String
    /// Nil in version 2.
    private let scope: String?

    init(_ given: [String: String], filename: String, bucket: String) throws(S3Error) {
        var fields = given.filter { !$0.key.hasPrefix("x-ignore-") }
        var room = FormDecoder.maxFieldBytes
        for (name, value) in fields {
            let pieces = Array(value.utf8).split(separator: Array("${filename}".utf8), omittingEmptySubsequences: false)
            guard pieces.count > 1 else { continue }
            room -= (pieces.count - 1) * filename.utf8.count
            guard room >= 0 else { throw .invalidArgument("The file's name is too long.") }
            fields[name] = String(decoding: Array(pieces.joined(separator: filename.utf8)), as: UTF8.self)
        }
        guard fields.updateValue(bucket, forKey: "bucket") ?? bucket == bucket else {
            throw .accessDenied("The form names another bucket than the one that it was sent to.")
        }
        func required(_ name: String) throws(S3Error) -> String {
            guard let value = fields[name], !value.isEmpty else {
                throw .invalidArgument("The form must have a field named '\(name)' before the file.")
            }
            return value
        }
        _ = try required("key")
        guard let policy = fields["policy"] else { throw .accessDenied("The form must have a signed policy.") }
        self.policy = policy
        self.fields = fields
        if let credential = fields["x-amz-credential"] {
            guard try required("x-amz-algorithm") == Signature.algorithm,
                let (accessKey, scope) = credential.cut(at: "/"),
                Signature.isScope(scope, of: try required("x-amz-date"))
            else {
                throw .invalidArgument(
                    "The form must be signed with \(Signature.algorithm), by KEY/DATE/REGION/s3/aws4_request.")
            }
            (self.accessKey, self.scope, self.signature) = (accessKey, scope, try required("x-amz-signature"))
        } else {
            (self.accessKey, self.scope, self.signature) = (
                try required("awsaccesskeyid"), nil, try required("signature")
            )
        }
    }

    func verify(_ request: S3Request, secret: String) throws(S3Error) -> ChunkSignatures? {
        let isValid =
            if let scope {
                Signature.matches(self.signature, self.policy, key: Signature.key(of: secret, in: scope))
            } else {
                LegacySignature.matches(self.signature, Array(self.policy.utf8), secret: secret)
            }
        guard isValid else { throw .signatureMismatch }
        return nil
    }

    var key: [UInt8] { Array(self.fields["key", default: ""].utf8) }
    var redirect: String? { self.fields["success_action_redirect"] ?? self.fields["redirect"] }

    /// Those of a PUT that means the same.
    func headers() throws(S3Error) -> HTTPHeaders {
        var headers = HTTPHeaders()
        for (name, value) in self.fields.sorted(by: { $0.key < $1.key }) {
            switch name {
            case "key", "policy", "x-amz-algorithm", "x-amz-credential", "x-amz-signature": continue
            case "acl": headers.add(name: "x-amz-acl", value: value)
            case "tagging":
                guard let document = try? XMLElement(parsing: Array(value.utf8)) else { throw .malformedXML }
                headers.add(name: "x-amz-tagging", value: try Tags(document).query)
            default:
                guard S3Request.isHeader(name, value) else {
                    throw .invalidArgument("The field \(name.prefix(100)) is not valid as a header.")
                }
                headers.add(name: name, value: value)
            }
        }
        return headers
    }
}
