import Chunks
import Files
import NIOHTTP1
import Platform
import Replication
import S3Proxy

/// A refusal as S3 words it: clients act on `code` and `status`.
struct S3Error: Error {
    /// What a proxy can do about it.
    enum Remedy {
        /// Or this one, a moment later.
        case anotherNode
        case anotherLane
        case laneInNewBucket
    }

    var status: HTTPResponseStatus
    var code: String
    var message: String
    var headers: [(String, String)] = []
    private(set) var remedy: Remedy?

    init(_ status: HTTPResponseStatus, _ code: String, _ message: String) {
        self.status = status
        self.code = code
        self.message = message
    }

    static let accessDenied = S3Error(.forbidden, "AccessDenied", "Access Denied.")
    static let badDigest = S3Error(
        .badRequest, "BadDigest",
        "The Content-MD5 or checksum value that you specified did not match what the server received.")
    static let invalidDigest = S3Error(
        .badRequest, "InvalidDigest", "The Content-MD5 or checksum value that you specified is not valid.")
    static let incompleteBody = S3Error(
        .badRequest, "IncompleteBody",
        "You did not provide the number of bytes specified by the Content-Length HTTP header.")
    static let malformedXML = S3Error(
        .badRequest, "MalformedXML",
        "The XML you provided was not well-formed or did not validate against our published schema.")
    static let noSuchBucket = S3Error(.notFound, "NoSuchBucket", "The specified bucket does not exist.")
    static let noSuchKey = S3Error(.notFound, "NoSuchKey", "The specified key does not exist.")
    static let preconditionFailed = S3Error(
        .preconditionFailed, "PreconditionFailed", "At least one of the pre-conditions you specified did not hold.")
    static let internalError = S3Error(
        .internalServerError, "InternalError", "We encountered an internal error. Please try again.")
    static let keyTooLong = S3Error(.badRequest, "KeyTooLongError", "Your key is too long.")
    static let signatureMismatch = S3Error(
        .forbidden, "SignatureDoesNotMatch",
        "The request signature we calculated does not match the signature you provided. Check your key and signing method."
    )
    static let notUpgraded = S3Error.notImplemented("such call until all nodes are upgraded")

    static let behind = S3Error.unavailable("This node has only just learned of the bucket.")
    static let needsLaneInNewBucket = S3Error.slowDown("The bucket lacks its ACL.").remedied(by: .laneInNewBucket)

    func remedied(by remedy: Remedy) -> S3Error {
        var error = self
        error.remedy = remedy
        return error
    }

    static func accessDenied(_ message: String) -> S3Error { S3Error(.forbidden, "AccessDenied", message) }

    static func notImplemented(_ what: String) -> S3Error {
        S3Error(.notImplemented, "NotImplemented", "This server has no \(what).")
    }

    static func invalidArgument(_ message: String) -> S3Error { S3Error(.badRequest, "InvalidArgument", message) }
    static func invalidRequest(_ message: String) -> S3Error { S3Error(.badRequest, "InvalidRequest", message) }
    static func slowDown(_ message: String) -> S3Error { S3Error(.serviceUnavailable, "SlowDown", message) }

    static func unavailable(_ message: String) -> S3Error { Self.slowDown(message).remedied(by: .anotherNode) }

    init(_ failure: TicketedChange.Failure) {
        switch failure {
        case .stale: self = .slowDown("The proxy's ticket is no longer valid.").remedied(by: .anotherLane)
        case .unjudged:
            self.init(
                .internalServerError, "InternalError",
                "The request may or may not have taken effect: a node failed, and its outcome is no longer known.")
        }
    }

    init(_ refusal: FilesReply.Refusal) {
        switch refusal {
        case .malformed, .leaseEnded, .limitReached: self = .invalidRequest("The request is not valid.")
        case .noSuchKey: self = .noSuchKey
        case .noSuchUpload:
            self.init(
                .notFound, "NoSuchUpload",
                "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed."
            )
        case .conditionFailed: self = .preconditionFailed
        case .changed:
            self = .slowDown("The object changed too often while the request was carried out. Please try again.")
        case .moved: self = .unavailable("The cluster's nodes have just changed. Please try again.")
        case .notHeld:
            self = .unavailable("The node was restarted meanwhile, or has only just joined. Please try again.")
        case .invalidPart:
            self.init(
                .badRequest, "InvalidPart",
                "One or more of the specified parts could not be found. The part may not have been uploaded, or the specified entity tag may not match the part's entity tag."
            )
        case .partTooSmall:
            self.init(
                .badRequest, "EntityTooSmall",
                "Your proposed upload is smaller than the minimum allowed size: each part but the last has 5 MiB at least."
            )
        case .rangeOutside:
            self.init(.rangeNotSatisfiable, "InvalidRange", "The requested range is not satisfiable.")
        case .noSuchSnapshot: self = .noSuchBucket
        case .snapshotExists: self.init(.conflict, "BucketAlreadyExists", "The space has a snapshot of that name.")
        case .notEmpty: self.init(.conflict, "DirectoryNotEmpty", "The directory is not empty.")
        case .insideItself: self = .invalidRequest("A directory cannot be moved into itself.")
        case .noSuchVersion: self.init(.notFound, "NoSuchVersion", "The specified version does not exist.")
        case .keepsVersions: self = .invalidRequest("A directory cannot be renamed in a bucket with versioning.")
        case .closed:
            self.init(
                .notFound, "NoSuchBucket", "The bucket is being deleted. If that was interrupted, delete it again.")
        case .tooManySnapshots:
            self.init(.badRequest, "TooManyBuckets", "The space has as many snapshots as it may have.")
        }
    }

    /// Nil for what is no answer to a client.
    init?(answering error: any Error) {
        switch error {
        case let error as S3Error: self = error
        case let failure as ChunkFailure: self = .unavailable(failure.description)
        case let ban as BannedRequest: self.init(.badRequest, "InvalidRequest", ban.reason)
        case let failure as FilesFailure: self.init(failure)
        case let failure as TicketedChange.Failure: self.init(failure)
        default: return nil
        }
    }

    private init(_ failure: FilesFailure) {
        switch failure {
        case .refused(let refusal): self.init(refusal)
        case .declined(let refusal): self.init(refusal)
        case .notDone:
            self = .unavailable("Nothing was written: no majority of the nodes could be reached in time.")
        case .unknown:
            self.init(
                .internalServerError, "InternalError",
                "The request may or may not take effect: its outcome did not arrive in time. Please try again.")
            self.remedy = .anotherNode
        case .unreadable: self = .internalError
        }
    }

    private init(_ refusal: Refusal) {
        switch refusal {
        case .malformed: self.init(FilesReply.Refusal.malformed)
        case .tooLarge:
            self.init(.badRequest, "EntityTooLarge", "The request is larger than what the log takes.")
        case .outOfMemory:
            self.init(
                .insufficientStorage, "InsufficientStorage",
                "The space is full: it has reached its quota of memory or disk, or its share of max-memory.")
        case .disksFull:
            self.init(
                .insufficientStorage, "InsufficientStorage",
                "Nothing was written: too many of the space's disks are full or failing. Reads still work.")
        // The bucket has just been created or dropped.
        case .unknownGroup: self = .noSuchBucket.remedied(by: .anotherNode)
        case .diverged:
            self = .slowDown(
                "The replicas of this space have diverged, or have halted before a command that crashes them.")
        case .tooFewCopies: self = .unavailable("Fewer copies are available than the space's min-copies.")
        case .busy, .logFull: self = .unavailable("Too much is under way. Please reduce your request rate.")
        }
    }

    func document(resource: String, request: String) -> [UInt8] {
        var document = XMLText()
        document.element("Error") {
            $0.element("Code", self.code)
            $0.element("Message", self.message)
            $0.element("Resource", resource)
            $0.element("RequestId", request)
        }
        return document.bytes
    }
}
