import ByteText
import FoundationEssentials
import Glibc

/// A command came to nothing: an exit code and a sentence that says what to do.
struct CommandFailure: Error {
    /// 1 failed; 64 usage; 69 no node answers, or a port is taken; 73 data directory refused; 75 not ready in time; 78 bad
    /// configuration.
    var code: Int32
    var message: String

    /// - Parameter refusal: a node's, with `TIMEOUT` before it where what it refused may yet be done.
    init(refusal: String) {
        let reason = refusal.split(separator: " ", maxSplits: 1).last.map(String.init) ?? refusal
        self.init(
            code: refusal.hasPrefix("TIMEOUT ") ? 75 : 1,
            message: reason.prefix(1).uppercased() + reason.dropFirst() + ".")
    }

    init(code: Int32, message: String) {
        self.code = code
        self.message = message
    }

    static func configuration(_ message: String) -> CommandFailure { CommandFailure(code: 78, message: message) }

    static func usage(_ message: String) -> CommandFailure { CommandFailure(code: 64, message: message) }

    private struct Body: Encodable {
        struct Fields: Encodable {
            var code: Int32
            var message: String
        }
        var error: Fields
    }

    /// Says it where the caller looks, and ends the process.
    func report(asJSON: Bool) -> Never {
        if asJSON {
            print(encoded(Body(error: .init(code: self.code, message: self.message))))
        } else {
            note("kintsugi: \(self.message)")
        }
        fflush(nil)
        exit(self.code)
    }
}

/// One line of JSON.
func encoded(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    guard let data = try? encoder.encode(value) else { return "{}" }
    return String(decoding: data, as: UTF8.self)
}

/// A line to standard error. It may quote anything that a user or a file has said.
func note(_ text: String) {
    var bytes = Array((text.escapedForTerminal(keepingLines: true) + "\n").utf8)
    _ = write(2, &bytes, bytes.count)
}
