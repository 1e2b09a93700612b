import Glibc

/// The client's side of PostgreSQL's protocol, as bare as a test can do with.
final class WireClient {
    struct Answer: Equatable {
        var rows: [[String?]] = []
        var tags: [String] = []
        /// SQLSTATEs.
        var errors: [String] = []
        /// Where the errors happened.
        var contexts: [String] = []
        /// What COPY sent.
        var copied: [UInt8] = []
        /// Of the last RowDescription.
        var names: [String] = []
        var kinds = ""
        /// What others said: channel and payload.
        var notices: [[String]] = []
        /// Of the last RowDescription.
        var types: [UInt32] = []
        /// Of the last ReadyForQuery.
        var status: Character = "?"
    }

    struct Ended: Error {}

    private let socket: Int32

    convenience init(port: Int, database: String = "shop", options: String = "") throws {
        try self.init(port: port, sending: Self.start(["user", "ada", "database", database, "options", options]))
    }

    /// A startup packet.
    static func start(_ words: [String], minor: UInt8 = 0) -> [UInt8] {
        let body: [UInt8] = [0, 3, 0, minor] + (words + [""]).flatMap { Array($0.utf8) + [0] }
        return self.length(body) + body
    }

    init(port: Int, sending first: [UInt8]) throws {
        self.socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(self.socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard result == 0 else { throw Ended() }
        var isOn: Int32 = 1
        Glibc.setsockopt(self.socket, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, 4)
        self.send(first)
    }

    deinit { close(self.socket) }

    private static func length(_ body: [UInt8]) -> [UInt8] {
        withUnsafeBytes(of: UInt32(body.count + 4).bigEndian) { Array($0) }
    }

    func send(_ bytes: [UInt8]) { _ = Glibc.send(self.socket, bytes, bytes.count, Int32(MSG_NOSIGNAL)) }

    static func bytes(of kind: Character, _ body: [UInt8]) -> [UInt8] { [kind.asciiValue!] + Self.length(body) + body }

    func message(_ kind: Character, _ parts: [UInt8]...) { self.send(Self.bytes(of: kind, parts.flatMap { $0 })) }

    private func read(_ count: Int) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        var done = 0
        while done < count {
            let result = bytes.withUnsafeMutableBytes { recv(self.socket, $0.baseAddress! + done, count - done, 0) }
            guard result > 0 else { throw Ended() }
            done += result
        }
        return bytes
    }

    func next() throws -> (kind: Character, body: [UInt8]) {
        let head = try self.read(5)
        return (Character(UnicodeScalar(head[0])), try self.read(head[1...].reduce(0) { $0 << 8 | Int($1) } - 4))
    }

    /// Reads until the server ends the connection. Where it waits for more instead, it is told that no more will come.
    /// - Returns: how many bytes came.
    func drain() -> Int {
        var (bytes, total) = ([UInt8](repeating: 0, count: 4096), 0)
        while true {
            var waiting = pollfd(fd: self.socket, events: Int16(POLLIN), revents: 0)
            if poll(&waiting, 1, 50) == 0 { shutdown(self.socket, Int32(SHUT_WR)) }
            let count = recv(self.socket, &bytes, 4096, 0)
            guard count > 0 else { return total }
            total += count
        }
    }

    /// `COPY … FROM STDIN`, with the data in messages of so many bytes.
    func copy(_ text: String, _ data: [UInt8], by step: Int = 1 << 16) throws -> Answer {
        self.message("Q", Array(text.utf8) + [0])
        for start in stride(from: 0, to: data.count, by: step) { self.message("d", Array(data[start...].prefix(step))) }
        self.message("c")
        return try self.answer()
    }

    /// Up to ReadyForQuery.
    func answer(until last: Character = "Z") throws -> Answer {
        var answer = Answer()
        while true {
            let (kind, body) = try self.next()
            answer.kinds.append(kind)
            switch kind {
            case "D": answer.rows.append(Self.row(body))
            case "C": answer.tags.append(String(decoding: body.dropLast(), as: UTF8.self))
            case "E":
                let fields = body.split(separator: 0)
                answer.errors.append(String(decoding: fields.first { $0.first == 67 }!.dropFirst(), as: UTF8.self))
                answer.contexts += fields.filter { $0.first == 87 }.map {
                    String(decoding: $0.dropFirst(), as: UTF8.self)
                }
            case "d": answer.copied += body
            case "T":
                var place = 2
                (answer.types, answer.names) = ([], [])
                while place < body.count {
                    answer.names.append(String(decoding: body[place...].prefix { $0 != 0 }, as: UTF8.self))
                    place = body[place...].firstIndex(of: 0)! + 7
                    answer.types.append(body[place..<place + 4].reduce(0) { $0 << 8 | UInt32($1) })
                    place += 12
                }
            case "A":
                answer.notices.append(
                    body[4...].dropLast().split(separator: 0, omittingEmptySubsequences: false).map {
                        String(decoding: $0, as: UTF8.self)
                    })
            case "Z": answer.status = Character(UnicodeScalar(body[0]))
            default: break
            }
            if kind == last { return answer }
        }
    }

    private static func row(_ body: [UInt8]) -> [String?] {
        var place = 2
        return (0..<Int(body[0]) << 8 + Int(body[1])).map { _ in
            let length = Int32(bitPattern: body[place..<place + 4].reduce(0) { $0 << 8 | UInt32($1) })
            place += 4
            guard length >= 0 else { return nil }
            defer { place += Int(length) }
            return String(decoding: body[place..<place + Int(length)], as: UTF8.self)
        }
    }

    func query(_ text: String) throws -> Answer {
        self.message("Q", Array(text.utf8) + [0])
        return try self.answer()
    }

    /// Waits for the next thing that others say.
    func notice() throws -> [String] { try self.answer(until: "A").notices[0] }

    /// With parameters as text.
    func run(_ text: String, _ values: [String?], limit: UInt8 = 0) throws -> Answer {
        self.message("P", [0], Array(text.utf8) + [0], [0, 0])
        var body: [UInt8] = [0, 0, 0, 0, 0, UInt8(values.count)]
        for value in values {
            guard let value else {
                body += [255, 255, 255, 255]
                continue
            }
            body += withUnsafeBytes(of: UInt32(value.utf8.count).bigEndian) { Array($0) } + Array(value.utf8)
        }
        self.message("B", body + [0, 0])
        self.message("D", [UInt8(ascii: "P"), 0])
        self.message("E", [0, 0, 0, 0, limit])
        self.message("S")
        return try self.answer()
    }
}
