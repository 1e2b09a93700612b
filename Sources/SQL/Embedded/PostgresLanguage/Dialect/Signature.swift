import SQLText

/// A row of the dialect's table.
struct Signature {
    /// If several rows match equally well, the first of these decides.
    enum Standing: Comparable { case implemented, tolerated, absent }

    enum Parameter: Hashable {
        case exactly(DialectType)
        case any(Family)

        init(_ name: String) {
            if let family = Family(rawValue: name) {
                self = .any(family)
            } else if name.hasSuffix("[]"), let base = DialectType.Base(rawValue: String(name.dropLast(2))) {
                self = .exactly(.array(base))
            } else if let base = DialectType.Base(rawValue: name) {
                self = .exactly(.scalar(base))
            } else {
                preconditionFailure("the dialect's table names the unknown type \(name)")
            }
        }

        /// Without a cast.
        func isMet(by type: DialectType) -> Bool {
            switch self {
            case .exactly(let own): own == type
            case .any(let family): family.contains(type)
            }
        }
    }

    /// PostgreSQL's pseudo-types, `printed` and `jsonpath`.
    enum Family: String {
        case any, anyelement, anynonarray, anyarray, anyenum, anycompatible, anycompatiblearray, printed
        /// No value here has this type, so only an argument of unknown type matches it.
        case jsonpath

        fileprivate func contains(_ type: DialectType) -> Bool {
            switch self {
            case .any, .anyelement, .anycompatible: true
            case .anynonarray: !type.isArray
            case .anyarray, .anycompatiblearray: type.isArray
            case .anyenum: type == .scalar(.enumeration)
            case .printed: type != .scalar(.bool) && type != .scalar(.bytea)
            case .jsonpath: false
            }
        }
    }

    let standing: Standing
    private let parameters: [Parameter]
    private let isVariadic: Bool

    /// One for each argument, or nil if it takes another number of them.
    func parameters(for count: Int) -> [Parameter]? {
        if count == self.parameters.count { return self.parameters }
        guard self.isVariadic, let last = self.parameters.last, count > self.parameters.count else { return nil }
        return self.parameters + repeatElement(last, count: count - self.parameters.count)
    }

    /// By name, from the text that `Dialect+Table.swift` describes.
    static func rows(_ tables: [(Standing, String)]) -> [String: [Signature]] {
        var rows: [String: [Signature]] = [:]
        for (standing, table) in tables {
            for line in table.split(separator: "\n") {
                let halves = String(line).splitExactly(at: ":")
                let signatures = halves[1].splitExactly(at: ";").map { Signature($0, standing) }
                for name in halves[0].splitExactly(at: " ") { rows[name, default: []] += signatures }
            }
        }
        return rows
    }

    private init(_ text: String, _ standing: Standing) {
        self.standing = standing
        self.isVariadic = text.hasSuffix("...")
        self.parameters = text.split { ", .".contains($0) }.map { Parameter(String($0)) }
    }
}
