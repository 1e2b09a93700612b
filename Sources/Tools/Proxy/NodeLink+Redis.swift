import NIOCore
import RedisProxy

extension NodeLink {
    /// Sends one request in the Redis protocol.
    func send(request words: RequestWords) {
        self.send { output in
            output.writeString("*\(words.count)\r\n")
            for word in words {
                output.writeString("$\(word.count)\r\n")
                output.writeBytes(word)
                output.writeStaticString("\r\n")
            }
        }
    }
}
