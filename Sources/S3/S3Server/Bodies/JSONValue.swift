import AdminAPI
import ByteText

/// The JSON of policies, which have neither fractions nor nulls.
enum JSONValue: Equatable, Decodable {
    case string(String)
    case integer(Int)
    case boolean(Bool)
    case array([JSONValue])
    case object([String: JSONValue])

    /// A policy that is nested more deeply is refused with 400.
    private static let maxDepth = 8

    /// Nil also if an object has a name twice: the decoder would silently drop one of the values.
    init?(parsing bytes: [UInt8]) {
        guard let members = Self.countMembers(in: bytes), let text = String(validating: bytes, as: UTF8.self),
            let value = AdminJSON.decode(Self.self, from: text), value.memberCount == members
        else { return nil }
        self = value
    }

    init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        if let string = try? value.decode(String.self) {
            self = .string(string)
        } else if let array = try? value.decode([JSONValue].self) {
            self = .array(array)
        } else if let object = try? value.decode([String: JSONValue].self) {
            self = .object(object)
        } else if let boolean = try? value.decode(Bool.self) {
            self = .boolean(boolean)
        } else {
            self = .integer(try value.decode(Int.self))
        }
    }

    /// Nil if the text is nested too deeply, or has control characters.
    private static func countMembers(in bytes: [UInt8]) -> Int? {
        var (members, depth, isInString, isEscaped) = (0, 0, false, false)
        for byte in bytes {
            guard byte >= 0x20 || byte.isBlank && !isInString, depth <= Self.maxDepth else { return nil }
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\"": isInString.toggle()
            case let other where isInString: isEscaped = other == "\\"
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            case ":": members += 1
            default: break
            }
        }
        return members
    }

    private var memberCount: Int {
        switch self {
        case .string, .integer, .boolean: 0
        case .array(let values): values.reduce(0) { $0 + $1.memberCount }
        case .object(let members): members.values.reduce(members.count) { $0 + $1.memberCount }
        }
    }

    var text: String? { if case .string(let text) = self { text } else { nil } }

    /// Policies may give one value in place of a list.
    var list: [JSONValue] { if case .array(let values) = self { values } else { [self] } }
}
