import ByteText
import Client

/// An S3 server's error response.
struct S3Failure: CustomStringConvertible {
    /// What AWS's own clients try again.
    private static let passingStatuses = [408, 429, 500, 502, 503, 504, 509]
    private static let passingCodes = [
        "BadDigest", "BandwidthLimitExceeded", "ConditionalRequestConflict", "IncompleteBody", "InternalError",
        "OperationAborted", "PriorRequestNotComplete", "RequestLimitExceeded", "RequestThrottled",
        "RequestThrottledException", "RequestTimeout", "RequestTimeoutException", "SlowDown", "ThrottledException",
        "Throttling", "ThrottlingException", "TooManyRequestsException", skewCode,
    ]
    private static let skewCode = "RequestTimeTooSkewed"
    /// Stores differ in how they refuse to delete a locked object.
    private static let lockCodes = ["InvalidRequest", "ObjectLocked", "FileImmutable"]

    private let status: Int
    private let code: String
    /// The bucket's, if the request was signed for another.
    private let region: String?

    /// The rest of an error may quote the request, and so its token.
    init(_ response: HTTPResponse, signedFor signedRegion: String) {
        func word(_ text: String?) -> String? {
            text.map { String(decoding: $0.utf8.prefix(64).filter { (0x21...0x7e).contains($0) }, as: UTF8.self) }
        }
        self.status = response.status
        self.code = word(S3Store.texts(of: "Code", in: response.body).first) ?? ""
        let region = word(
            response.fields["x-amz-bucket-region"] ?? S3Store.texts(of: "Region", in: response.body).first)
        self.region = region == signedRegion ? nil : region
    }

    var mayPass: Bool { Self.passingStatuses.contains(self.status) || Self.passingCodes.contains(self.code) }
    var isSkewed: Bool { self.code == Self.skewCode }

    /// As the answer to a `DELETE`.
    var isProhibition: Bool {
        !self.mayPass && ([403, 405].contains(self.status) || Self.lockCodes.contains(self.code))
    }

    var description: String {
        let advice = self.region.map {
            "; the bucket is in the region \($0): set AWS_REGION and AWS_ENDPOINT_URL for it"
        }
        return "HTTP \(self.status) \(self.code)".trimmed + (advice ?? "")
    }
}
