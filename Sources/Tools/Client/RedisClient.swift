package import Platform

/// A reply of a RESP2 server.
package indirect enum RedisReply: Sendable, Equatable {
    case simple(String)
    case error(String)
    case integer(Int)
    case bulk([UInt8])
    case null
    case array([RedisReply])

    package var text: String? {
        switch self {
        case .simple(let text): text
        case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
        case .error, .integer, .null, .array: nil
        }
    }
}

/// A small blocking client, for administration and drills: one request at a time, each with a time limit.
package final class RedisClient {
    private let socket: ClientSocket

    /// - Throws: `ClientError` where nobody answers in time.
    package init(
        host: String, port: Int, tls: ClientTLS? = nil, local: LocalSockets? = nil, timeoutMilliseconds: Int
    ) throws(ClientError) {
        self.socket = try ClientSocket(host: host, port: port, local: local, timeoutMilliseconds: timeoutMilliseconds)
        if let tls { try self.socket.encrypt(tls, host: host) }
    }

    /// For each send and receive from here on.
    package func limit(_ milliseconds: Int) { self.socket.limit(milliseconds) }

    /// Sends one command and waits for its reply.
    package func command(_ words: String...) throws(ClientError) -> RedisReply { try self.command(words) }

    package func command(_ words: [String]) throws(ClientError) -> RedisReply {
        var request = "*\(words.count)\r\n"
        for word in words { request += "$\(word.utf8.count)\r\n\(word)\r\n" }
        try self.socket.send(Array(request.utf8))
        return try self.reply()
    }

    /// Sends many commands at once, and waits for all replies.
    package func pipeline(_ commands: [[[UInt8]]]) throws(ClientError) -> [RedisReply] {
        var request: [UInt8] = []
        for words in commands {
            request += "*\(words.count)\r\n".utf8
            for word in words {
                request += "$\(word.count)\r\n".utf8
                request += word
                request += "\r\n".utf8
            }
        }
        try self.socket.send(request)
        var replies: [RedisReply] = []
        for _ in commands { replies.append(try self.reply()) }
        return replies
    }

    /// Takes all of the space selected as one file of Redis's, piece by piece. The connection is of no use after that.
    package func copyOut(_ take: (ArraySlice<UInt8>) throws -> Void) throws {
        for words in [["REPLCONF", "CAPA", "EOF"], ["REPLCONF", "RDB-ONLY", "1"]] {
            if case .error(let text) = try self.command(words) { throw ClientError(description: text) }
        }
        try self.socket.send(Array("SYNC\r\n".utf8))
        // Empty lines come for as long as nothing is ready.
        let line = try self.socket.line().drop { $0 == "\n" }
        guard line.hasPrefix("$EOF:"), line.utf8.count == 45 else {
            throw ClientError(description: String(line.dropFirst()))
        }
        let mark = Array(line.utf8.dropFirst(5))
        var held: [UInt8] = []
        while let bytes = try self.socket.some() {
            held += bytes
            guard held.count > mark.count else { continue }
            try take(held.dropLast(mark.count))
            held.removeFirst(held.count - mark.count)
        }
        guard held == mark else { throw ClientError(description: "the node ended in the middle") }
    }

    private func reply() throws(ClientError) -> RedisReply {
        let line = try self.socket.line()
        guard let mark = line.first else { throw ClientError(description: "an empty reply") }
        let rest = String(line.dropFirst())
        switch mark {
        case "+": return .simple(rest)
        case "-": return .error(rest)
        case ":": return .integer(Int(rest) ?? 0)
        case "_": return .null
        case "$":
            guard let count = Int(rest), count >= 0 else { return .null }
            return .bulk(Array(try self.socket.take(count + 2).dropLast(2)))
        case "*":
            guard let count = Int(rest), count >= 0 else { return .null }
            var elements: [RedisReply] = []
            for _ in 0..<count { elements.append(try self.reply()) }
            return .array(elements)
        default: throw ClientError(description: "a reply that does not parse")
        }
    }
}
