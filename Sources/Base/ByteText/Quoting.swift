/// One quoting function for each place that the command line's output goes to.
extension StringProtocol {
    /// One word for a POSIX shell, which stands for exactly this text.
    package var shellQuoted: String {
        let isPlain = self.utf8.allSatisfy { $0.isLetter || $0.isDigit || "_@%+:,./-".utf8.contains($0) }
        if isPlain, !self.isEmpty { return String(self) }
        return "'" + self.fields("'", keepingEmpty: true).joined(separator: #"'\''"#) + "'"
    }

    /// Safe to show on a terminal: what would move the cursor, begin a line or reorder the text is written as an escape.
    /// - Parameter keepingLines: line feeds and tabs stay, as in a whole message.
    package func escapedForTerminal(keepingLines: Bool = false) -> String {
        var text = String.UnicodeScalarView()
        for scalar in self.unicodeScalars {
            switch scalar.value {
            case 0x09 where keepingLines, 0x0a where keepingLines: text.append(scalar)
            case 0x09: text += #"\t"#.unicodeScalars
            case 0x0a: text += #"\n"#.unicodeScalars
            case 0x0d: text += #"\r"#.unicodeScalars
            case ..<0x20, 0x7f...0x9f, 0x2028...0x202e, 0x2066...0x2069:
                text += "\\u{\(String(scalar.value, radix: 16))}".unicodeScalars
            default: text.append(scalar)
            }
        }
        return String(text)
    }
}
