import ByteText
import Chunks
import Files
import NIOHTTP1
import Replication

extension S3Request {
    /// What a PUT, a DELETE or the end of an upload makes depend on the object that is there: decided when it takes effect.
    func writeCondition() throws(S3Error) -> Condition {
        let wanted = self.header("if-match")
        if let text = self.header("if-none-match") {
            guard text == "*" else { throw .notImplemented("If-None-Match other than * on writes") }
            // No object is both there and not there.
            guard wanted == nil else { throw .preconditionFailed }
            return .absent
        }
        guard let wanted else { return .none }
        guard wanted.fields(",").count <= 1 else { throw .notImplemented("If-Match with several tags on writes") }
        return Condition(matching: wanted)
    }

    private static func matches(_ list: String, _ tag: EntityTag) -> Bool {
        list == "*" || list.fields(",").contains { EntityTag(quoted: $0) == tag }
    }

    /// An empty ID counts as none.
    static func version(_ text: String?) throws(S3Error) -> VersionID? {
        guard let text, !text.isEmpty else { return nil }
        guard let version = VersionID(text) else { throw .invalidArgument("Invalid version id specified.") }
        return version
    }

    func object() throws(S3Error) -> ObjectName {
        ObjectName(self.key, version: try Self.version(self.value("versionId")))
    }

    /// The key's length, and the bucket's owner.
    func checkTarget() throws(S3Error) {
        guard self.key.count <= FilesMachine.maxKeyLength else { throw .keyTooLong }
        for name in ["x-amz-expected-bucket-owner", "x-amz-source-expected-bucket-owner"] {
            guard let owner = self.header(name), owner != Exchange.ownerID else { continue }
            throw S3Error(
                .forbidden, "AccessDenied", "\(name) does not match: every bucket belongs to \(Exchange.ownerID).")
        }
    }

    private func date(_ name: String) throws(S3Error) -> Timestamp? {
        guard let text = self.header(name) else { return nil }
        if let date = Timestamp(http: text) { return date }
        // Browsers and caches send anything here to get a fresh answer, and HTTP gives it to them.
        if name == "if-modified-since" { return nil }
        throw .invalidArgument("\(name) is not a date such as Thu, 17 Dec 2026 19:20:40 GMT.")
    }

    /// `If-Range`: a client that has a part of another object wants the whole of this one.
    func wantsRange(of file: FileDescription) -> Bool {
        guard let text = self.header("if-range") else { return true }
        return EntityTag(quoted: text) == file.tag || Timestamp(http: text)?.seconds == Timestamp(file.modified).seconds
    }

    /// - Parameter prefix: `x-amz-copy-source-` for the source of a copy.
    func checkRead(of file: FileDescription, prefix: String = "") throws(S3Error) {
        // Whole seconds, as HTTP has them.
        let modified = Timestamp(seconds: Timestamp(file.modified).seconds)
        let notModified = S3Error(.notModified, "NotModified", "Not Modified")
        if let list = self.header("\(prefix)if-match") {
            guard Self.matches(list, file.tag) else { throw .preconditionFailed }
        } else if let since = try self.date("\(prefix)if-unmodified-since") {
            guard modified <= since else { throw .preconditionFailed }
        }
        if let list = self.header("\(prefix)if-none-match") {
            guard !Self.matches(list, file.tag) else { throw prefix.isEmpty ? notModified : .preconditionFailed }
        } else if let since = try self.date("\(prefix)if-modified-since") {
            guard modified > since else { throw prefix.isEmpty ? notModified : .preconditionFailed }
        }
    }

    /// A range that cannot be read as one counts as none, as HTTP wants it.
    static func range(_ text: String?) -> FileRange {
        guard let text = text?.removing(prefix: "bytes=") else { return .all }
        let parts = text.fields("-", keepingEmpty: true).map(\.trimmed)
        guard parts.count == 2 else { return .all }
        if parts[0].isEmpty { return UInt64(parts[1]).map { .last($0) } ?? .all }
        guard let first = UInt64(parts[0]) else { return .all }
        if parts[1].isEmpty { return .from(first, last: .max) }
        guard let last = UInt64(parts[1]), first <= last else { return .all }
        return .from(first, last: last)
    }
}

extension EntityTag {
    init?(quoted text: String) { self.init(text.fields("\"").joined().trimmed) }
}

extension Condition {
    /// - Parameter text: an entity tag, or `*` for any object.
    init(matching text: String) { self = text == "*" ? .present : .tag(EntityTag(quoted: text) ?? .none) }
}
