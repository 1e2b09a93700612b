import Database
import PostgresLanguage

/// How `IntervalStyle` and `bytea_output` change the text that a client receives.
struct OutputStyles {
    var hasISOIntervals = false
    var escapesBytes = false

    func apply(to value: SQLValue, _ type: PostgresType) -> SQLValue {
        guard self.hasISOIntervals && type.kind == .interval || self.escapesBytes && type.kind == .bytea else {
            return value
        }
        switch value {
        case .blob(let bytes): return .text(bytes.map(Self.escaped).joined())
        case .text(let text) where type.isArray:
            let element = PostgresType(type.kind)
            let items = try? ArrayText.decode(text).map { item in
                try item.map { Functions.text(self.apply(to: SQLValue(try Constant($0, as: element)), element)) }
            }
            return items.map { .text(ArrayText.encode($0)) } ?? value
        case .text(let text) where type.kind == .interval: return Interval(text).map { .text($0.iso8601) } ?? value
        case .text, .null, .integer, .real: return value
        }
    }

    private static func escaped(_ byte: UInt8) -> String {
        switch byte {
        case UInt8(ascii: "\\"): "\\\\"
        case 32...126: String(Unicode.Scalar(byte))
        default: "\\\(byte >> 6)\(byte >> 3 & 7)\(byte & 7)"
        }
    }
}
