/// A value's type, as far as the choice of an operator, a function or a cast depends on it.
enum DialectType: Hashable {
    case scalar(Base)
    case array(Base)
    /// A quoted constant, NULL or a parameter, which takes the type that its place asks for.
    case unknown
    /// The translator cannot tell it, so it matches every type.
    case untyped

    enum Base: String {
        case bool, bytea, int2, int4, int8, numeric, float4, float8, text, uuid, json, jsonb
        case date, time, timetz, timestamp, timestamptz, interval, inet, macaddr, xml, enumeration

        var isNumber: Bool { [.int2, .int4, .int8, .numeric, .float4, .float8].contains(self) }
        var isMoment: Bool { [.date, .timestamp, .timestamptz].contains(self) }
    }

    /// The catalog's own types, such as `oid`, are only approximated, and count as untyped.
    init(_ type: PostgresType?) {
        guard let type, let base = Self.base(of: type) else {
            self = .untyped
            return
        }
        self = type.isArray ? .array(base) : .scalar(base)
    }

    private static func base(of type: PostgresType) -> Base? {
        if type.enumeration != nil { return .enumeration }
        if let stored = type.storedAsText, !type.isArray {
            return stored == .cidr ? .inet : Base(rawValue: stored.rawValue)
        }
        return type.isTextual ? .text : Base(rawValue: type.kind.rawValue)
    }

    /// Of an array, that of its elements.
    var base: Base? {
        switch self {
        case .scalar(let base), .array(let base): base
        case .unknown, .untyped: nil
        }
    }

    var isArray: Bool { if case .array = self { true } else { false } }
    var isNumber: Bool { !self.isArray && self.base?.isNumber == true }

    /// Nil for the types that are no `PostgresType.Kind`.
    var postgresType: PostgresType? {
        self.base.flatMap { PostgresType.Kind(rawValue: $0.rawValue) }.map { PostgresType($0, isArray: self.isArray) }
    }

    /// For messages.
    var description: String { self.postgresType?.description ?? self.base?.rawValue ?? "unknown" }
}
