/// A statement's `Condition` on the `prefix` of a listing, the only one that policies may have.
struct PrefixCondition {
    private enum Comparison: String {
        case equal = "StringEquals"
        case like = "StringLike"
    }

    /// All tests must pass, each with one of its values.
    private var tests: [(comparison: Comparison, values: [[UInt8]])] = []

    /// Of a statement without a condition.
    init() {}

    /// Nil for any other condition, and for one with variables or the wildcard `?`.
    init?(_ condition: JSONValue) {
        guard case .object(let operators) = condition, !operators.isEmpty else { return nil }
        for (name, operands) in operators {
            guard let comparison = Comparison(rawValue: name), case .object(let keys) = operands, keys.count == 1,
                let (key, given) = keys.first, key.lowercased() == "s3:prefix"
            else { return nil }
            let values = given.list.compactMap(\.text).map { Array($0.utf8) }
            guard !values.isEmpty, values.count == given.list.count,
                values.allSatisfy({ $0.firstRange(of: "${".utf8) == nil }),
                comparison == .equal || !values.contains(where: { $0.contains(UInt8(ascii: "?")) })
            else { return nil }
            self.tests.append((comparison, values))
        }
    }

    /// - Parameter prefix: nil if the request has none. As in S3, it then fails every test.
    func holds(for prefix: [UInt8]?) -> Bool {
        self.tests.allSatisfy { comparison, values in
            guard let prefix else { return false }
            return values.contains { comparison == .equal ? $0 == prefix : BucketPolicy.matches($0, prefix) }
        }
    }
}
