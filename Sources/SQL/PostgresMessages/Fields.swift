/// Writes byte strings one after the other, each with its length in front.
package struct FieldList {
    package private(set) var bytes: [UInt8] = []

    package init() {}

    package mutating func add(_ field: some Collection<UInt8>) {
        self.bytes += PostgresMessage.bytes(Int32(field.count))
        self.bytes += field
    }

    package mutating func add(_ text: String) { self.add(text.utf8) }
    package mutating func add(_ number: Int) { self.add(String(number)) }
    package mutating func add(_ flag: Bool) { self.add(flag ? 1 : 0) }

    package mutating func add<Element>(all elements: some Collection<Element>, _ write: (inout Self, Element) -> Void) {
        self.add(elements.count)
        for element in elements { write(&self, element) }
    }
}

/// Reads what a `FieldList` has written. The bytes may be anything.
package struct FieldReader {
    private var rest: ArraySlice<UInt8>

    package init(_ bytes: ArraySlice<UInt8>) { self.rest = bytes }

    package mutating func bytes() throws(MessageScanner.Malformed) -> [UInt8] {
        let length = Int(self.rest.prefix(4).bigEndian)
        guard self.rest.count >= 4 + length else { throw MessageScanner.Malformed() }
        defer { self.rest.removeFirst(4 + length) }
        return Array(self.rest.dropFirst(4).prefix(length))
    }

    package mutating func text() throws(MessageScanner.Malformed) -> String {
        let bytes = try self.bytes()
        guard !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) else {
            throw MessageScanner.Malformed()
        }
        return text
    }

    /// It is not negative.
    package mutating func number() throws(MessageScanner.Malformed) -> Int {
        guard let number = Int(try self.text()), number >= 0 else { throw MessageScanner.Malformed() }
        return number
    }

    package mutating func flag() throws(MessageScanner.Malformed) -> Bool { try self.number() != 0 }

    /// - Parameter read: takes at least one field, so that the count is limited by the bytes.
    package mutating func all<Element>(_ read: (inout Self) throws -> Element) throws -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try self.number()) { elements.append(try read(&self)) }
        return elements
    }
}
