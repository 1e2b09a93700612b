import ByteText
import FoundationEssentials
import Glibc

/// One line of JSON.
package func encoded(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    guard let data = try? encoder.encode(value) else { return "{}" }
    return String(decoding: data, as: UTF8.self)
}

/// A line to standard error. It may quote anything that a user or a file has said.
package func note(_ text: String) {
    var bytes = Array((text.escapedForTerminal(keepingLines: true) + "\n").utf8)
    _ = write(2, &bytes, bytes.count)
}

/// With so many decimals.
package func fixed(_ value: Double, _ digits: Int) -> String {
    var scale = 1
    for _ in 0..<digits { scale *= 10 }
    let scaled = Int((value.magnitude * Double(scale)).rounded())
    let whole = "\(value < 0 && scaled > 0 ? "-" : "")\(scaled / scale)"
    guard digits > 0 else { return whole }
    let rest = "\(scaled % scale)"
    return whole + "." + String(repeating: "0", count: digits - rest.count) + rest
}

extension String {
    /// With blanks at the end; longer ones stay as they are.
    package func padded(to width: Int) -> String { self + String(repeating: " ", count: max(0, width - self.count)) }

    package func leftPadded(to width: Int) -> String {
        String(repeating: " ", count: max(0, width - self.count)) + self
    }
}
