import FoundationEssentials

/// JSON in which equal values have equal bytes, in every process. Replicas compare their checkpoints byte by byte.
///
/// `JSONEncoder` can sort the keys of an object. But it writes a set, and a dictionary whose keys are not strings or integers, as
/// an array in the order of their hashes, which differs between processes. So the encoder is ours, and the decoder Foundation's.
/// These bytes are stored: what they are for a value must never change.
package enum CanonicalJSON {
    /// `JSONDecoder` takes 512 levels.
    static let maxDepth = 200

    package static func encode(_ value: some Encodable) throws -> [UInt8] {
        let root = Element(depth: 0)
        try root.store(value)
        return root.bytes
    }

    static func decode<Value: Decodable>(_ type: Value.Type, from bytes: some Sequence<UInt8>) throws -> Value {
        let decoder = JSONDecoder()
        decoder.nonConformingFloatDecodingStrategy = .convertFromString(
            positiveInfinity: "inf", negativeInfinity: "-inf", nan: "nan")
        return try decoder.decode(type, from: Data(bytes))
    }
}

/// Encodes as an array in no fixed order.
private protocol Unordered {
    /// How many elements of the array belong together.
    static var stride: Int { get }
}

extension Set: Unordered { fileprivate static var stride: Int { 1 } }
extension Dictionary: Unordered { fileprivate static var stride: Int { 2 } }

/// One JSON value under construction.
private final class Element {
    /// If all three are nil, the value encoded nothing and is an empty object.
    private var scalar: [UInt8]?
    private var items: [Element]?
    private var fields: [[UInt8]: Element]?
    private let depth: Int

    init(depth: Int) { self.depth = depth }

    func store<Value: Encodable>(_ value: Value) throws {
        guard self.depth <= CanonicalJSON.maxDepth else {
            throw EncodingError.invalidValue(
                Value.self,
                .init(codingPath: [], debugDescription: "more than \(CanonicalJSON.maxDepth) levels of nesting"))
        }
        // By the exact type: a cast would also match an optional.
        let type: Any.Type = Value.self
        switch type {
        case is String.Type: self.scalar = Self.quoted(value as! String)
        case is Bool.Type, is any FixedWidthInteger.Type: self.scalar = Array("\(value)".utf8)
        case is Double.Type: self.store(float: value as! Double)
        case is Float.Type: self.store(float: value as! Float)
        // `JSONDecoder` expects these three in forms of its own.
        case is Data.Type: self.scalar = Self.quoted((value as! Data).base64EncodedString())
        case is URL.Type: self.scalar = Self.quoted((value as! URL).absoluteString)
        case is Decimal.Type:
            guard !(value as! Decimal).isNaN else {
                throw EncodingError.invalidValue(value, .init(codingPath: [], debugDescription: "a decimal is NaN"))
            }
            self.scalar = Array((value as! Decimal).description.utf8)
        default:
            try value.encode(to: ElementEncoder(element: self))
            if let unordered = type as? any Unordered.Type { self.sortItems(inGroupsOf: unordered.stride) }
        }
    }

    private func store(float: some BinaryFloatingPoint & CustomStringConvertible) {
        let special = float.isNaN ? "nan" : float < 0 ? "-inf" : "inf"
        self.scalar = float.isFinite ? Array(float.description.utf8) : Self.quoted(special)
    }

    func storeNull() { self.scalar = Array("null".utf8) }
    func beginArray() { self.items = self.items ?? [] }
    func beginObject() { self.fields = self.fields ?? [:] }
    var count: Int { self.items?.count ?? 0 }

    func appendItem() -> Element {
        let item = Element(depth: self.depth + 1)
        self.items?.append(item)
        return item
    }

    /// - Parameter isKept: a nested container continues what was encoded under its key, and a value replaces it.
    func field(_ key: String, isKept: Bool = false) -> Element {
        let name = Self.quoted(key)
        if isKept, let field = self.fields?[name] { return field }
        let field = Element(depth: self.depth + 1)
        self.fields?[name] = field
        return field
    }

    private func sortItems(inGroupsOf size: Int) {
        guard let items else { return }
        var groups: [(order: [UInt8], group: ArraySlice<Element>)] = []
        for start in stride(from: 0, to: items.count, by: size) {
            let group = items[start...].prefix(size)
            var order: [UInt8] = []
            for item in group {
                item.write(to: &order)
                order.append(0)
            }
            groups.append((order, group))
        }
        self.items = groups.sorted { $0.order.lexicographicallyPrecedes($1.order) }.flatMap(\.group)
    }

    var bytes: [UInt8] {
        var out: [UInt8] = []
        self.write(to: &out)
        return out
    }

    private func write(to out: inout [UInt8]) {
        if let scalar {
            out += scalar
        } else if let items {
            out.append(UInt8(ascii: "["))
            for (position, item) in items.enumerated() {
                if position > 0 { out.append(UInt8(ascii: ",")) }
                item.write(to: &out)
            }
            out.append(UInt8(ascii: "]"))
        } else {
            let fields = (self.fields ?? [:]).sorted { $0.key.lexicographicallyPrecedes($1.key) }
            out.append(UInt8(ascii: "{"))
            for (position, field) in fields.enumerated() {
                if position > 0 { out.append(UInt8(ascii: ",")) }
                out += field.key
                out.append(UInt8(ascii: ":"))
                field.value.write(to: &out)
            }
            out.append(UInt8(ascii: "}"))
        }
    }

    private static func quoted(_ text: String) -> [UInt8] {
        var out = [UInt8(ascii: "\"")]
        for byte in text.utf8 {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"): out += [UInt8(ascii: "\\"), byte]
            case ..<0x20: out += ((byte < 0x10 ? "\\u000" : "\\u00") + String(byte, radix: 16)).utf8
            default: out.append(byte)
            }
        }
        out.append(UInt8(ascii: "\""))
        return out
    }
}

private struct ElementEncoder: Encoder {
    let element: Element
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        self.element.beginObject()
        return KeyedEncodingContainer(ObjectContainer(element: self.element))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        self.element.beginArray()
        return ArrayContainer(element: self.element)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { ValueContainer(element: self.element) }
}

private struct ValueContainer: SingleValueEncodingContainer {
    let element: Element
    var codingPath: [any CodingKey] { [] }

    func encodeNil() { self.element.storeNull() }
    func encode(_ value: some Encodable) throws { try self.element.store(value) }
    func encode(_ value: Int128) throws { try self.element.store(value) }
    func encode(_ value: UInt128) throws { try self.element.store(value) }
}

private struct ArrayContainer: UnkeyedEncodingContainer {
    let element: Element
    var codingPath: [any CodingKey] { [] }
    var count: Int { self.element.count }

    func encodeNil() { self.element.appendItem().storeNull() }
    func encode(_ value: some Encodable) throws { try self.element.appendItem().store(value) }
    func encode(_ value: Int128) throws { try self.element.appendItem().store(value) }
    func encode(_ value: UInt128) throws { try self.element.appendItem().store(value) }
    func superEncoder() -> any Encoder { ElementEncoder(element: self.element.appendItem()) }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { self.superEncoder().unkeyedContainer() }

    func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        self.superEncoder().container(keyedBy: type)
    }
}

private struct ObjectContainer<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let element: Element
    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) { self.element.field(key.stringValue).storeNull() }
    func encode(_ value: some Encodable, forKey key: Key) throws {
        try self.element.field(key.stringValue).store(value)
    }
    func encode(_ value: Int128, forKey key: Key) throws { try self.element.field(key.stringValue).store(value) }
    func encode(_ value: UInt128, forKey key: Key) throws { try self.element.field(key.stringValue).store(value) }
    func superEncoder() -> any Encoder { ElementEncoder(element: self.element.field("super", isKept: true)) }

    func superEncoder(forKey key: Key) -> any Encoder {
        ElementEncoder(element: self.element.field(key.stringValue, isKept: true))
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        self.superEncoder(forKey: key).unkeyedContainer()
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) -> KeyedEncodingContainer<
        Nested
    > {
        self.superEncoder(forKey: key).container(keyedBy: type)
    }
}
