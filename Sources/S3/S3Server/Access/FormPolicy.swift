import ByteText
import Digests
import NIOHTTP1

/// What the signer of a form allows a browser to upload.
struct FormPolicy {
    private struct Requirement {
        var field: String
        var value: String
        var isPrefix: Bool

        func isMet(by given: String) -> Bool {
            guard self.isPrefix else { return given.hasSameBytes(as: self.value) }
            // A browser takes `image/png, text/html` for a page.
            let values = self.field == "content-type" ? given.fields(",", keepingEmpty: true).map(\.trimmed) : [given]
            return values.allSatisfy { $0.utf8.starts(with: self.value.utf8) }
        }
    }

    private let expiration: Timestamp
    private var requirements: [Requirement] = []
    private(set) var sizes = 0...(5 << 30)

    /// Fields that need no condition.
    private static let exempt: Set<String> = ["policy", "signature", "awsaccesskeyid", "x-amz-signature"]

    init(base64: String) throws(S3Error) {
        guard case .object(let policy)? = Base64.decode(base64).flatMap(JSONValue.init(parsing:)), policy.count == 2,
            case .array(let conditions)? = policy["conditions"], let text = policy["expiration"]?.text
        else { throw Self.invalid("it must be JSON in base64, with just expiration and conditions") }
        guard let expiration = Timestamp(iso: text) else {
            throw Self.invalid("its expiration must be a time such as 2030-01-01T12:00:00Z")
        }
        self.expiration = expiration
        for condition in conditions { try self.add(condition) }
    }

    private mutating func add(_ condition: JSONValue) throws(S3Error) {
        if case .object(let members) = condition, members.count == 1, let (name, value) = members.first {
            return try self.add(.array([.string("eq"), .string("$" + name), value]))
        }
        let unknown = Self.invalid("a condition must be eq, starts-with or content-length-range, with two arguments")
        guard case .array(let words) = condition, words.count == 3, let verb = words[0].text?.lowercased() else {
            throw unknown
        }
        let (first, second) = (Self.argument(words[1]), Self.argument(words[2]))
        switch verb {
        case "eq", "starts-with":
            guard let field = first?.removing(prefix: "$"), let second else { throw unknown }
            self.requirements.append(Requirement(field: field.lowercased(), value: second, isPrefix: verb != "eq"))
        case "content-length-range":
            guard let least = Int(first ?? ""), let most = Int(second ?? ""), 0 <= least, least <= most,
                self.sizes.overlaps(least...most)
            else { throw Self.invalid("content-length-range must allow a size between 0 and 5 GiB") }
            self.sizes = self.sizes.clamped(to: least...most)
        default: throw unknown
        }
    }

    private static func argument(_ value: JSONValue) -> String? {
        if case .integer(let number) = value { "\(number)" } else { value.text }
    }

    private static func invalid(_ reason: String) -> S3Error {
        S3Error(.badRequest, "InvalidPolicyDocument", "Invalid Policy: \(reason).")
    }

    /// Each condition must hold, and each field must have a condition.
    func check(_ fields: [String: String], now: Timestamp) throws(S3Error) {
        func denied(_ reason: String) -> S3Error {
            .accessDenied("Invalid according to Policy: \(reason.prefix(200)).")
        }
        guard now <= self.expiration else { throw denied("Policy expired") }
        if let failed = self.requirements.first(where: { !$0.isMet(by: fields[$0.field] ?? "") }) {
            throw denied("Policy Condition failed: \(failed.field)")
        }
        let extra = Set(fields.keys).subtracting(Self.exempt).subtracting(self.requirements.map(\.field))
        guard extra.isEmpty else { throw denied("Extra input fields: \(extra.sorted().joined(separator: ", "))") }
    }
}
