import SQLText

/// A part of a JSON text that is known to be one, found without taking all of it apart: the text of `json` stays as it was
/// written, and that of `jsonb` is in its form already.
package struct JSONSlice: Sendable {
    private let bytes: [UInt8]
    private let range: Range<Int>

    package init(_ text: String) {
        self.bytes = Array(text.utf8)
        self.range = Self.trimmed(0..<self.bytes.count, self.bytes)
    }

    private init(_ bytes: [UInt8], _ range: Range<Int>) {
        self.bytes = bytes
        self.range = Self.trimmed(range, bytes)
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 32 || byte == 10 || byte == 13 || byte == 9 }

    private static func trimmed(_ range: Range<Int>, _ bytes: [UInt8]) -> Range<Int> {
        var (start, end) = (range.lowerBound, range.upperBound)
        while start < end, self.isBlank(bytes[start]) { start += 1 }
        while end > start, self.isBlank(bytes[end - 1]) { end -= 1 }
        return start..<end
    }

    private var first: UInt8 { self.range.isEmpty ? 0 : self.bytes[self.range.lowerBound] }
    package var isArray: Bool { self.first == UInt8(ascii: "[") }
    package var isObject: Bool { self.first == UInt8(ascii: "{") }

    /// As `json_typeof` has it.
    package var kind: String {
        switch self.first {
        case UInt8(ascii: "["): "array"
        case UInt8(ascii: "{"): "object"
        case 34: "string"
        case UInt8(ascii: "t"), UInt8(ascii: "f"): "boolean"
        case UInt8(ascii: "n"): "null"
        default: "number"
        }
    }

    /// The JSON text.
    package var json: String { String(decoding: self.bytes[self.range], as: UTF8.self) }

    /// What `->>` gives: a text without its quotes; nil for null.
    package var text: String? {
        switch self.first {
        case UInt8(ascii: "n"): nil
        case 34:
            self.bytes[self.range].contains(92)
                ? (try? JSONDocument(self.json, isBinary: false)).flatMap {
                    if case .text(let text) = $0 { text } else { nil }
                } : String(decoding: self.bytes[self.range].dropFirst().dropLast(), as: UTF8.self)
        default: self.json
        }
    }

    /// Calls for each part between the outer brackets: from where to where, and where the colon of a member stands. Of a text
    /// that is no JSON some parts are left out.
    private func forEach(_ body: (_ range: Range<Int>, _ colon: Int) -> Void) {
        guard self.isArray || self.isObject, self.range.count > 1 else { return }
        var place = self.range.lowerBound + 1
        let end = self.range.upperBound - 1
        var (start, colon, depth) = (place, Int?.none, 0)
        func add(upTo last: Int) {
            guard self.isArray ? !Self.trimmed(start..<last, self.bytes).isEmpty : colon != nil else { return }
            body(start..<last, colon ?? start)
        }
        while place < end {
            switch self.bytes[place] {
            case 34:
                place += 1
                while place < end, self.bytes[place] != 34 { place += self.bytes[place] == 92 ? 2 : 1 }
            case UInt8(ascii: "["), UInt8(ascii: "{"): depth += 1
            case UInt8(ascii: "]"), UInt8(ascii: "}"): depth -= 1
            case UInt8(ascii: ":") where depth == 0: colon = colon ?? place
            case UInt8(ascii: ",") where depth == 0:
                add(upTo: place)
                start = place + 1
                colon = nil
            default: break
            }
            place += 1
        }
        add(upTo: end)
    }

    package var elements: [JSONSlice] {
        guard self.isArray else { return [] }
        var result: [JSONSlice] = []
        self.forEach { range, _ in result.append(JSONSlice(self.bytes, range)) }
        return result
    }

    package var members: [(key: String, value: JSONSlice)] {
        guard self.isObject else { return [] }
        var result: [(key: String, value: JSONSlice)] = []
        self.forEach { range, colon in
            let key = JSONSlice(self.bytes, range.lowerBound..<colon).text ?? ""
            result.append((key, JSONSlice(self.bytes, colon + 1..<range.upperBound)))
        }
        return result
    }

    /// Of members with the same name the last.
    package func member(_ name: String) -> JSONSlice? {
        guard self.isObject else { return nil }
        let wanted = Array(name.utf8)
        var found: Range<Int>?
        self.forEach { range, colon in
            let key = Self.trimmed(range.lowerBound..<colon, self.bytes)
            let inner = self.bytes[key].dropFirst().dropLast()
            guard
                inner.contains(92)
                    ? JSONSlice(self.bytes, key).text?.isExactly(name) ?? false : inner.elementsEqual(wanted)
            else {
                return
            }
            found = colon + 1..<range.upperBound
        }
        return found.map { JSONSlice(self.bytes, $0) }
    }

    /// - Parameter place: from 0, or from the end where it is negative.
    package func element(_ place: Int) -> JSONSlice? {
        let elements = self.elements
        let index = place < 0 ? elements.count + place : place
        return elements.indices.contains(index) ? elements[index] : nil
    }

    package func found(at path: [String?]) -> JSONSlice? {
        var result = self
        for step in path {
            guard let step, let next = result.isArray ? Int(step).flatMap(result.element) : result.member(step) else {
                return nil
            }
            result = next
        }
        return result
    }
}
