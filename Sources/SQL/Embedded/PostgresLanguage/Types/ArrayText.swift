import SQLText

/// PostgreSQL's text form of an array of one dimension: `{1,NULL,"a b"}`.
package enum ArrayText {
    package static func encode(_ items: [String?]) -> String {
        "{"
            + items.map { item in
                guard let item else { return "NULL" }
                let isPlain = !item.isEmpty && item.uppercased() != "NULL" && !item.utf8.contains(where: self.isSpecial)
                guard !isPlain else { return item }
                return "\"" + item.replacingExactly("\\", with: "\\\\").replacingExactly("\"", with: "\\\"") + "\""
            }.joined(separator: ",") + "}"
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 32 || (9...13).contains(byte) }
    private static func isSpecial(_ byte: UInt8) -> Bool { self.isBlank(byte) || "{}\",\\".utf8.contains(byte) }

    package static func decode(_ text: String) throws(LanguageError) -> [String?] {
        let bytes = Array(text.utf8)
        var (place, end) = (0, bytes.count)
        func wrong(_ detail: String) -> LanguageError {
            LanguageError("22P02", "malformed array literal: \"\(text)\"", detail: detail)
        }
        while place < end, self.isBlank(bytes[place]) { place += 1 }
        while end > place, self.isBlank(bytes[end - 1]) { end -= 1 }
        if place < end, bytes[place] == UInt8(ascii: "[") {
            throw LanguageError.unsupported("an array that does not begin at 1")
        }
        guard end - place >= 2, bytes[place] == UInt8(ascii: "{"), bytes[end - 1] == UInt8(ascii: "}") else {
            throw wrong("Array value must start with \"{\" and end with \"}\".")
        }
        place = place + 1
        end = end - 1
        var items: [String?] = []
        while true {
            while place < end, self.isBlank(bytes[place]) { place += 1 }
            if place == end, items.isEmpty { return [] }
            var item: [UInt8] = []
            // Blanks at its end do not count, unless they are quoted.
            var (length, isLiteral) = (0, false)
            if place < end, bytes[place] == 34 {
                isLiteral = true
                place += 1
                while place < end, bytes[place] != 34 {
                    if bytes[place] == 92 { place += 1 }
                    if place < end { item.append(bytes[place]) }
                    place += 1
                }
                guard place < end else { throw wrong("Unexpected end of input.") }
                place += 1
                length = item.count
                while place < end, self.isBlank(bytes[place]) { place += 1 }
                guard place == end || bytes[place] == 44 else { throw wrong("Unexpected array element.") }
            } else {
                while place < end, bytes[place] != 44 {
                    switch bytes[place] {
                    case UInt8(ascii: "{"), UInt8(ascii: "}"):
                        guard item.isEmpty, bytes[place] == UInt8(ascii: "{") else {
                            throw wrong("Unexpected \"\(Character(Unicode.Scalar(bytes[place])))\" character.")
                        }
                        throw LanguageError.unsupported("an array of more than one dimension")
                    case 34: throw wrong("Unexpected array element.")
                    case 92:
                        place += 1
                        guard place < end else { throw wrong("Unexpected end of input.") }
                        item.append(bytes[place])
                        length = item.count
                        isLiteral = true
                    default:
                        item.append(bytes[place])
                        if !self.isBlank(bytes[place]) { length = item.count }
                    }
                    place += 1
                }
                guard length > 0 else { throw wrong("Unexpected \",\" character.") }
            }
            let found = String(decoding: item.prefix(length), as: UTF8.self)
            items.append(!isLiteral && found.uppercased() == "NULL" ? nil : found)
            guard place < end else { return items }
            place += 1
        }
    }

    /// With no element longer than `varchar(n)[]` or `char(n)[]` allows.
    /// - Parameter cuts: as a cast does. Otherwise only spaces are cut off, and anything else is an error.
    package static func fitted(_ text: String, to type: PostgresType, cuts: Bool) throws(LanguageError) -> String {
        let element = PostgresType(type.kind, length: type.length)
        var items = try self.decode(text)
        for index in items.indices {
            guard let item = items[index] else { continue }
            guard cuts || item.unicodeScalars.dropFirst(type.length ?? .max).allSatisfy({ $0 == " " }) else {
                throw LanguageError("22001", "value too long for type \(element.description)")
            }
            items[index] = try Constant.text(item).cast(to: element).text(as: .text)
        }
        return self.encode(items)
    }

    /// With each element in the form that its type has.
    static func normalized(_ text: String, of element: PostgresType, in zone: Zone) throws(LanguageError) -> String {
        var items: [String?] = []
        for item in try self.decode(text) {
            // Moments are kept in UTC, and shown as the session's clocks show them when they go out.
            let type = element.kind == .timestamptz ? PostgresType(.timestamp) : element
            items.append(
                try item.map { item throws(LanguageError) in
                    try Constant(item, as: element, in: zone).text(as: type) ?? item
                })
        }
        return self.encode(items)
    }
}
