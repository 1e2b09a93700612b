/// Text from outside, taken apart by its UTF-8 bytes.
///
/// The standard library works on `Character`s. It takes CR LF for one, joins a separator with a combining mark that follows it,
/// and holds different bytes for equal where Unicode calls them equivalent. No protocol or file format does.
extension StringProtocol {
    /// The parts between separators.
    /// - Parameter separator: an ASCII character.
    package func fields(_ separator: Unicode.Scalar, maxSplits: Int = .max, keepingEmpty: Bool = false) -> [String] {
        self.utf8.split(
            separator: UInt8(ascii: separator), maxSplits: maxSplits, omittingEmptySubsequences: !keepingEmpty
        ).map { String(decoding: $0, as: UTF8.self) }
    }

    /// What stands before and after the first separator; nil where there is none.
    package func cut(at separator: Unicode.Scalar) -> (before: String, after: String)? {
        let parts = self.fields(separator, maxSplits: 1, keepingEmpty: true)
        return parts.count == 2 ? (parts[0], parts[1]) : nil
    }

    /// What stands before and after the last separator; nil where there is none.
    package func cut(atLast separator: Unicode.Scalar) -> (before: String, after: String)? {
        let bytes = Array(self.utf8)
        guard let at = bytes.lastIndex(of: UInt8(ascii: separator)) else { return nil }
        return (String(decoding: bytes[..<at], as: UTF8.self), String(decoding: bytes[(at + 1)...], as: UTF8.self))
    }

    package func hasSameBytes(as other: some StringProtocol) -> Bool { self.utf8.elementsEqual(other.utf8) }

    /// The rest; nil where the text does not begin with these bytes.
    package func removing(prefix: some StringProtocol) -> String? {
        guard self.utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: self.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }

    /// The rest; nil where the text does not end with these bytes.
    package func removing(suffix: some StringProtocol) -> String? {
        guard self.utf8.reversed().starts(with: suffix.utf8.reversed()) else { return nil }
        return String(decoding: self.utf8.dropLast(suffix.utf8.count), as: UTF8.self)
    }

    /// Without ASCII white space at its ends.
    package var trimmed: String { String(decoding: Array(self.utf8.drop(while: \.isBlank)).trimmedEnd, as: UTF8.self) }

    package var hasControlCharacters: Bool { self.utf8.contains { $0 < 0x20 && $0 != 0x09 || $0 == 0x7f } }

    /// The lines of a file, with the empty ones. A line ends with LF, CR LF or CR; a byte order mark is left out.
    package var lines: [String] {
        var lines: [[UInt8]] = [[]]
        var previous: UInt8 = 0
        for byte in (self.removing(prefix: "\u{FEFF}") ?? String(self)).utf8 {
            switch byte {
            case 0x0a where previous == 0x0d: break
            case 0x0a, 0x0d: lines.append([])
            default: lines[lines.count - 1].append(byte)
            }
            previous = byte
        }
        return lines.map { String(decoding: $0, as: UTF8.self) }
    }
}

extension String {
    /// The text of a file: UTF-8, or UTF-16 after its byte order mark, as PowerShell and Notepad write it.
    package init(fileContents bytes: [UInt8]) {
        let isLittleEndian = bytes.starts(with: [0xff, 0xfe])
        guard isLittleEndian || bytes.starts(with: [0xfe, 0xff]), bytes.count % 2 == 0 else {
            self.init(decoding: bytes, as: UTF8.self)
            return
        }
        let units = stride(from: 2, to: bytes.count, by: 2).map { at -> UInt16 in
            let unit = UInt16(bytes[at]) << 8 | UInt16(bytes[at + 1])
            return isLittleEndian ? unit.byteSwapped : unit
        }
        self.init(decoding: units, as: UTF16.self)
    }
}

extension UInt8 {
    /// ASCII white space.
    package var isBlank: Bool { self == 0x20 || (0x09...0x0d).contains(self) }
    package var isDigit: Bool { (0x30...0x39).contains(self) }
    package var isLetter: Bool { (0x61...0x7a).contains(self | 0x20) }
}

extension [UInt8] {
    /// Without ASCII white space at its end.
    package var trimmedEnd: ArraySlice<UInt8> { self[..<((self.lastIndex { !$0.isBlank } ?? -1) + 1)] }
}
