import ByteText
import Chunks
import Files
import NIOHTTP1

/// What pages of other sites may do with a bucket, as `PUT ?cors` says it.
struct CORSRules {
    private struct Rule {
        var origins: [String]
        var methods: [String]
        var headers: [String]
        var exposed: [String]
        var maxAge: String?
    }

    private var rules: [Rule] = []

    static let setting: [UInt8] = Array("cors".utf8)
    private static let maxRules = 100

    init(_ document: XMLElement) throws(S3Error) {
        guard document.name == "CORSConfiguration" else { throw .malformedXML }
        for rule in document.all("CORSRule") {
            func values(_ name: String) -> [String] { rule.all(name).map(\.value) }
            let (origins, methods) = (values("AllowedOrigin"), values("AllowedMethod"))
            guard !origins.isEmpty, !methods.isEmpty else { throw .malformedXML }
            // They become headers of answers.
            guard !rule.children.contains(where: \.value.hasControlCharacters) else { throw .malformedXML }
            if let method = methods.first(where: { !["GET", "PUT", "POST", "DELETE", "HEAD"].contains($0) }) {
                throw .invalidRequest("Found unsupported HTTP method in CORS config. Unsupported method is \(method).")
            }
            self.rules.append(
                Rule(
                    origins: origins, methods: methods, headers: values("AllowedHeader").map { $0.lowercased() },
                    exposed: values("ExposeHeader"), maxAge: values("MaxAgeSeconds").first))
        }
        guard (1...Self.maxRules).contains(self.rules.count) else { throw .malformedXML }
    }

    /// One `*` stands for anything.
    private static func matches(_ pattern: String, _ text: String) -> Bool {
        guard let (start, end) = pattern.cut(at: "*") else { return pattern.hasSameBytes(as: text) }
        return text.removing(prefix: start)?.removing(suffix: end) != nil
    }

    /// What an answer to `origin` says; nil where no rule allows it.
    /// - Parameter requested: headers that the page wants to send, where it asks first.
    func headers(origin: String, method: String, requested: [String]? = nil) -> [(String, String)]? {
        let rule = self.rules.first { rule in
            rule.origins.contains { Self.matches($0, origin) } && rule.methods.contains(method)
                && (requested ?? []).allSatisfy { name in rule.headers.contains { Self.matches($0, name) } }
        }
        guard let rule else { return nil }
        let isForAll = rule.origins.contains("*")
        var headers = [("access-control-allow-origin", isForAll ? "*" : origin), ("vary", "Origin")]
        if !isForAll { headers.append(("access-control-allow-credentials", "true")) }
        if !rule.exposed.isEmpty {
            headers.append(("access-control-expose-headers", rule.exposed.joined(separator: ", ")))
        }
        if let requested {
            headers.append(("access-control-allow-methods", rule.methods.joined(separator: ", ")))
            if !requested.isEmpty {
                headers.append(("access-control-allow-headers", requested.joined(separator: ", ")))
            }
            if let maxAge = rule.maxAge { headers.append(("access-control-max-age", maxAge)) }
        }
        return headers
    }
}

extension Exchange {
    private func corsDocument(of bucket: Bucket) async throws -> [UInt8]? {
        guard
            case .settings(let settings) = try await self.node.ask(
                .settings(prefix: CORSRules.setting), in: bucket.group)
        else { return nil }
        return settings.first { $0.name == CORSRules.setting }?.value
    }

    /// Never inlined: Swift 6.3.1 crashes where it splits the coroutine that came of it, when optimising.
    @inline(never)
    func corsHeaders(of bucket: Bucket, origin: String, method: String, requested: [String]? = nil) async throws -> [(
        String, String
    )]? {
        guard let bytes = try await self.corsDocument(of: bucket), let document = try? XMLElement(parsing: bytes) else {
            return nil
        }
        return (try? CORSRules(document))?.headers(origin: origin, method: method, requested: requested)
    }

    /// A page asks, without a signature, whether it may send a request.
    func answerPreflight(of bucket: Bucket?) async throws {
        guard let origin = self.request.header("origin"),
            let method = self.request.header("access-control-request-method")
        else {
            throw S3Error.invalidRequest("Insufficient information. Origin request header needed.")
        }
        let requested = (self.request.header("access-control-request-headers") ?? "").fields(",").map {
            $0.trimmed.lowercased()
        }
        guard let bucket,
            let headers = try await self.corsHeaders(of: bucket, origin: origin, method: method, requested: requested)
        else {
            throw S3Error(
                .forbidden, "AccessForbidden",
                "CORSResponse: This CORS request is not allowed: no rule of the bucket has its origin, method and headers."
            )
        }
        try await self.answer(.ok, headers)
    }

    func getCORS(of bucket: Bucket) async throws {
        guard let document = try await self.corsDocument(of: bucket) else {
            throw S3Error(.notFound, "NoSuchCORSConfiguration", "The CORS configuration does not exist.")
        }
        try await self.answer(.ok, [("content-type", "application/xml")], document)
    }

    func putCORS(of bucket: Bucket) async throws {
        let bytes = try await self.payload!.all(limit: 64 << 10)
        guard let document = try? XMLElement(parsing: bytes) else { throw S3Error.malformedXML }
        _ = try CORSRules(document)
        try await self.change(setting: CORSRules.setting, to: bytes, of: bucket)
    }
}
