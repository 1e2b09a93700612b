import ByteText
import NIOHTTP1

/// The subset of S3's bucket policies that lets everybody read. A policy with anything else is refused whole: a skipped `Condition`
/// or `Deny` would publish more than its author meant to.
struct BucketPolicy {
    enum Action: String, CaseIterable {
        case getObject = "s3:GetObject"
        case getObjectVersion = "s3:GetObjectVersion"
        case listBucket = "s3:ListBucket"
        case getBucketLocation = "s3:GetBucketLocation"

        fileprivate var isForObjects: Bool { self == .getObject || self == .getObjectVersion }
    }

    /// A longer policy is refused with 400.
    static let maxBytes = 20 << 10

    /// Patterns of keys. The bucket itself has the empty key.
    private var grants: [Action: Set<[UInt8]>] = [:]
    /// One for each statement that grants `listBucket`.
    private var listings: [PrefixCondition] = []

    init(parsing bytes: [UInt8], bucket: String) throws(S3Error) {
        guard bytes.count <= Self.maxBytes, let document = JSONValue(parsing: bytes) else {
            throw Self.malformed("it must be JSON of at most 20 KiB, without repeated names")
        }
        let policy = try Self.members(of: document, among: ["Version", "Id", "Statement"])
        guard [nil, .string("2012-10-17"), .string("2008-10-17")].contains(policy["Version"]) else {
            throw Self.malformed("its Version must be 2012-10-17")
        }
        for statement in policy["Statement"]?.list ?? [] { try self.add(statement, bucket: bucket) }
        guard !self.grants.isEmpty || !self.listings.isEmpty else { throw Self.malformed("it has no Statement") }
    }

    private mutating func add(_ value: JSONValue, bucket: String) throws(S3Error) {
        let statement = try Self.members(
            of: value, among: ["Sid", "Effect", "Principal", "Action", "Resource", "Condition"])
        guard statement["Effect"] == .string("Allow") else {
            throw Self.malformed("only the Effect Allow is supported")
        }
        let all = JSONValue.string("*")
        guard [all, .object(["AWS": all]), .object(["AWS": .array([all])])].contains(statement["Principal"]) else {
            throw Self.malformed("only the Principal * is supported")
        }
        var patterns: [[UInt8]] = []
        for resource in statement["Resource"]?.list ?? [] {
            patterns.append(try Self.pattern(resource, bucket: bucket))
        }
        guard let names = statement["Action"]?.list, !names.isEmpty else {
            throw Self.malformed("an Action is missing")
        }
        guard let condition = statement["Condition"].map({ PrefixCondition($0) }) ?? PrefixCondition() else {
            throw Self.malformed(
                "the only Condition is StringEquals or StringLike on s3:prefix, without variables and ?")
        }
        for name in names {
            guard let action = Action.allCases.first(where: { $0.rawValue.lowercased() == name.text?.lowercased() })
            else {
                throw Self.malformed(
                    "the supported actions are \(Action.allCases.map(\.rawValue).joined(separator: ", "))")
            }
            let fitting = patterns.filter { $0.isEmpty != action.isForObjects }
            guard !fitting.isEmpty else {
                throw Self.malformed("\(action.rawValue) applies to no Resource of its statement")
            }
            if action == .listBucket {
                self.listings.append(condition)
            } else if statement["Condition"] == nil {
                self.grants[action, default: []].formUnion(fitting)
            } else {
                throw Self.malformed("a Condition applies only to \(Action.listBucket.rawValue)")
            }
        }
    }

    private static func members(of value: JSONValue, among known: Set<String>) throws(S3Error) -> [String: JSONValue] {
        guard case .object(let members) = value else { throw Self.malformed("it and its statements must be objects") }
        if let other = Set(members.keys).subtracting(known).min() {
            throw Self.malformed("\(other.prefix(100)) is not supported")
        }
        guard ["Id", "Sid"].allSatisfy({ members[$0] == nil || members[$0]?.text != nil }) else {
            throw Self.malformed("Id and Sid must be strings")
        }
        return members
    }

    private static func pattern(_ resource: JSONValue, bucket: String) throws(S3Error) -> [UInt8] {
        let rest = resource.text?.removing(prefix: "arn:aws:s3:::\(bucket)")
        if rest == "" { return [] }
        guard let text = rest?.removing(prefix: "/"), !text.isEmpty else {
            throw Self.malformed("each Resource must be arn:aws:s3:::\(bucket), or keys in it")
        }
        let pattern = Array(text.utf8)
        guard !pattern.contains(UInt8(ascii: "?")), pattern.firstRange(of: "${".utf8) == nil else {
            throw Self.malformed("variables and the wildcard ? are not supported")
        }
        return pattern
    }

    private static func malformed(_ reason: String) -> S3Error {
        S3Error(.badRequest, "MalformedPolicy", "The policy is refused: \(reason).")
    }

    /// - Parameter prefix: of a listing that has one.
    func allowsListing(prefix: [UInt8]?) -> Bool { self.listings.contains { $0.holds(for: prefix) } }

    /// For the other actions.
    func allows(_ action: Action, key: [UInt8]) -> Bool {
        self.grants[action]?.contains { Self.matches($0, key) } ?? false
    }

    /// Each `*` stands for any bytes. It never backtracks.
    static func matches(_ pattern: [UInt8], _ key: [UInt8]) -> Bool {
        let literals = pattern.split(separator: UInt8(ascii: "*"), omittingEmptySubsequences: false)
        guard literals.count > 1, let first = literals.first, let last = literals.last else { return pattern == key }
        guard key.starts(with: first) else { return false }
        var rest = key.dropFirst(first.count)
        for literal in literals.dropFirst().dropLast() where !literal.isEmpty {
            guard let found = rest.firstRange(of: literal) else { return false }
            rest = rest[found.upperBound...]
        }
        return rest.suffix(last.count) == last
    }
}
