import FoundationEssentials

package enum AdminJSON {
    @TaskLocal fileprivate static var writesNulls = false

    /// One line, with sorted keys.
    package static func encode(_ value: some Encodable) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return Array(try Self.$writesNulls.withValue(true) { try encoder.encode(value) })
        } catch {
            fatalError("a response holds only text, finite numbers and booleans, yet cannot be encoded: \(error)")
        }
    }

    /// Returns nil if the text is not JSON of that type.
    package static func decode<Value: Decodable>(_ type: Value.Type, from text: String) -> Value? {
        try? JSONDecoder().decode(type, from: Data(text.utf8))
    }
}

/// An optional field that a node's reply shows as `null`. Other encoders leave it out, as they do any optional: commands that
/// print a reply with additions of their own (`scrub`, `space alter`) were released that way.
@propertyWrapper
package struct Nullable<Value: Codable & Equatable & Sendable>: Codable, Equatable, Sendable {
    package var wrappedValue: Value?

    package init(wrappedValue: Value?) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        self.wrappedValue = try decoder.singleValueContainer().decode(Value?.self)
    }

    package func encode(to encoder: any Encoder) throws { try self.wrappedValue.encode(to: encoder) }
}

extension KeyedEncodingContainer {
    mutating func encode<Value>(_ field: Nullable<Value>, forKey key: Key) throws {
        if let value = field.wrappedValue {
            try self.encode(value, forKey: key)
        } else if AdminJSON.writesNulls {
            try self.encodeNil(forKey: key)
        }
    }
}

extension KeyedDecodingContainer {
    func decode<Value>(_ type: Nullable<Value>.Type, forKey key: Key) throws -> Nullable<Value> {
        Nullable(wrappedValue: try self.decodeIfPresent(Value.self, forKey: key))
    }
}
