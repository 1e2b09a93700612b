import Glibc

/// A command came to nothing: an exit code and a sentence that says what to do.
package struct CommandFailure: Error {
    /// 1 failed; 64 usage; 69 no node answers, or a port is taken; 73 data directory refused; 75 not ready in time; 78 bad
    /// configuration.
    package var code: Int32
    package var message: String
    /// The node's refusal, if it was one.
    package var cause: (any Error)?

    package init(code: Int32, message: String) {
        self.code = code
        self.message = message
    }

    package static func configuration(_ message: String) -> CommandFailure {
        CommandFailure(code: 78, message: message)
    }

    package static func usage(_ message: String) -> CommandFailure { CommandFailure(code: 64, message: message) }

    private struct Body: Encodable {
        struct Fields: Encodable {
            var code: Int32
            var message: String
        }
        var error: Fields
    }

    /// Says it where the caller looks, and ends the process.
    package func report(asJSON: Bool) -> Never {
        if asJSON {
            print(encoded(Body(error: .init(code: self.code, message: self.message))))
        } else {
            note("kintsugi: \(self.message)")
        }
        fflush(nil)
        exit(self.code)
    }
}
