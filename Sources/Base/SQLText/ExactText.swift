/// A string that equals another only if their bytes are equal, for use as a key.
///
/// Swift's `String` treats "é" and "e" with a combining accent as equal. To a database they are different values.
package struct ExactText: Hashable, Sendable {
    package let text: String

    package init(_ text: String) { self.text = text }

    package static func == (one: ExactText, other: ExactText) -> Bool { one.text.isExactly(other.text) }

    package func hash(into hasher: inout Hasher) {
        var text = self.text
        text.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
    }
}

extension Dictionary where Key == ExactText {
    package subscript(exactly text: String) -> Value? {
        get { self[ExactText(text)] }
        set { self[ExactText(text)] = newValue }
    }
}

/// Comparing and searching by UTF-8 bytes instead of by `Character`.
extension String {
    package init(scalars: some Sequence<Unicode.Scalar>) { self.init(UnicodeScalarView(scalars)) }

    package func isExactly(_ other: String) -> Bool {
        // The first two tests are fast, and settle nearly all comparisons.
        self.utf8.count == other.utf8.count && self == other && self.utf8.elementsEqual(other.utf8)
    }

    package func startsExactly(with prefix: String) -> Bool { self.utf8.starts(with: prefix.utf8) }

    package func containsExactly(_ part: String) -> Bool { self.splitExactly(at: part, maxSplits: 1).count > 1 }

    package func replacingExactly(_ old: String, with new: String, maxReplacements: Int = .max) -> String {
        self.splitExactly(at: old, maxSplits: maxReplacements).joined(separator: new)
    }

    /// Keeps empty parts. An empty separator splits nothing.
    package func splitExactly(at separator: String, maxSplits: Int = .max) -> [String] {
        var (text, separator) = (self, separator)
        return text.withUTF8 { text in
            separator.withUTF8 { separator in
                var (parts, start, place) = ([String](), 0, 0)
                while let first = separator.first, parts.count < maxSplits, place + separator.count <= text.count {
                    guard text[place] == first, text[place...].starts(with: separator) else {
                        place += 1
                        continue
                    }
                    parts.append(String(decoding: text[start..<place], as: UTF8.self))
                    place += separator.count
                    start = place
                }
                return start == 0 ? [self] : parts + [String(decoding: text[start...], as: UTF8.self)]
            }
        }
    }
}
