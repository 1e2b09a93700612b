import Glibc

/// The client's side of PostgreSQL's protocol, as bare as a test can do with.
final class WireClient {
    struct Answer: Equatable {
        var rows: [[String?]] = []
        var tags: [String] = []
        /// SQLSTATEs.
        var errors: [String] = []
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

    init(port: Int, database: String = "shop", options: String = "") throws {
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
        var body: [UInt8] = [0, 3, 0, 0]
        for word in ["user", "ada", "database", database, "options", options, ""] { body += Array(word.utf8) + [0] }
        self.send(Self.length(body) + body)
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

    /// Up to ReadyForQuery.
    func answer(until last: Character = "Z") throws -> Answer {
        var answer = Answer()
        while true {
            let head = try self.read(5)
            let body = try self.read(head[1...].reduce(0) { $0 << 8 | Int($1) } - 4)
            let kind = Character(UnicodeScalar(head[0]))
            answer.kinds.append(kind)
            switch kind {
            case "D": answer.rows.append(Self.row(body))
            case "C": answer.tags.append(String(decoding: body.dropLast(), as: UTF8.self))
            case "E":
                let fields = body.split(separator: 0)
                answer.errors.append(String(decoding: fields.first { $0.first == 67 }!.dropFirst(), as: UTF8.self))
            case "T":
                var place = 2
                answer.types = []
                while place < body.count {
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
