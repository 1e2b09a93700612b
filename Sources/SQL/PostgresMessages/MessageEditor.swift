/// Replaces messages of PostgreSQL's protocol in a stream that is cut anywhere.
package struct MessageEditor: Sendable {
    /// Only this much of a message's body is searched, for example for `NOLOGIN` and keepalive settings.
    package static let maxInspectedBytes = 64 << 10

    /// The beginning of a message that cannot be judged yet.
    private var held: [UInt8] = []
    /// Of a message that has been judged.
    private var remaining = 0
    private var isReplaced = false

    package init() {}

    package static func message(_ kind: Unicode.Scalar, _ body: [UInt8]) -> [UInt8] {
        [UInt8(ascii: kind)] + withUnsafeBytes(of: UInt32(body.count + 4).bigEndian) { Array($0) } + body
    }

    /// Returns what to pass on.
    ///
    /// - Parameter replacement: for messages of the kinds that it `inspects`. Nil leaves the message as it is.
    package mutating func edit(
        _ bytes: [UInt8], inspects: (Unicode.Scalar) -> Bool,
        replacement: (Unicode.Scalar, ArraySlice<UInt8>) -> [UInt8]?
    ) throws(MessageScanner.Malformed) -> [UInt8] {
        let input = self.held.isEmpty ? bytes : self.held + bytes
        var output: [UInt8] = []
        var at = min(self.remaining, input.count)
        var untouchedFrom = self.isReplaced ? at : 0
        self.remaining -= at
        while case let body = at + MessageScanner.headerBytes, body <= input.count {
            let kind = Unicode.Scalar(input[at])
            let length = try MessageScanner.bodyBytes(ofMessageAt: at, in: input)
            var substitute: [UInt8]?
            if inspects(kind) {
                let inspectedEnd = body + min(length, Self.maxInspectedBytes)
                guard inspectedEnd <= input.count else { break }
                substitute = replacement(kind, input[body..<inspectedEnd])
            }
            let end = min(body + length, input.count)
            if let substitute {
                output += input[untouchedFrom..<at] + substitute
                untouchedFrom = end
            }
            self.remaining = body + length - end
            self.isReplaced = substitute != nil
            at = end
        }
        self.held = at == input.count ? [] : Array(input[at...])
        return untouchedFrom == 0 && at == input.count ? input : output + input[untouchedFrom..<at]
    }
}
