import ByteText
import Digests
import Files
import Replication

/// What a proxy tells a node about a request. It travels in one header, which the client's signature does not cover.
package enum ProxyNote: Hashable, Sendable {
    /// A read, or a change without a ticket.
    case plain
    /// With the method OPTIONS: asks for a lane in the bucket that the host or the path names.
    case open
    case change(S3Ticket)
    /// The client has so many bytes of the answer's body.
    case resume(DownloadMark, offset: UInt64)

    /// Of requests and of answers.
    package static let header = "kintsugi-proxy"
}

/// What a node tells a proxy about its answer.
package enum NodeNote: Hashable, Sendable {
    /// The answer to `open`.
    case lane(S3Lane, isNamedByHost: Bool)
    /// Another node may serve the request, or this one later.
    case unavailable(mayHaveRun: Bool)
    /// The request has not run and never will under this ticket. It needs another lane.
    case stale
    /// The bucket exists now, and the rest of its creation needs a lane in it.
    case created
    /// The body is a part of an object, and can be resumed.
    case download(DownloadMark)
    /// The body is the rest of a download, from this offset on.
    case resumed(offset: UInt64)
}

/// A `ProxyNote` with the proof that the holder of an S3 key has made it for one request.
package struct SignedNote: Sendable {
    package let accessKey: String
    package let note: ProxyNote
    private let code: String

    package init(_ note: ProxyNote, for request: RequestDigest, accessKey: String, secret: String) {
        self.accessKey = accessKey
        self.note = note
        self.code = Self.code(of: note, for: request, secret: secret)
    }

    package init?(_ text: String) {
        var words = Words(text)
        guard let accessKey = words.next(), let code = words.next(), let note = ProxyNote(&words), words.isAtEnd,
            accessKey.utf8.allSatisfy({ $0 < 0x80 })
        else { return nil }
        self.accessKey = accessKey
        self.note = note
        self.code = code
    }

    package var text: String { "\(self.accessKey) \(self.code) \(self.note.text)" }

    package func isSigned(for request: RequestDigest, with secret: String) -> Bool {
        areEqualInConstantTime(self.code.utf8, Self.code(of: self.note, for: request, secret: secret).utf8)
    }

    private static func code(of note: ProxyNote, for request: RequestDigest, secret: String) -> String {
        let message = "\(ProxyNote.header)\n\(note.text)\n\(request.hash)"
        return Hexadecimal.encode(HMACSHA256.code(of: Array(message.utf8), key: Array(secret.utf8)))
    }
}

// MARK: As text

extension ProxyNote {
    fileprivate var text: String {
        switch self {
        case .plain: "plain"
        case .open: "open"
        case .change(let ticket):
            "change \(ticket.lane.text) \(ticket.number) \(ticket.attempt) \(ticket.finishesCreation)"
        case .resume(let mark, let offset): "resume \(mark.text) \(offset)"
        }
    }

    fileprivate init?(_ words: inout Words) {
        switch words.next() {
        case "plain": self = .plain
        case "open": self = .open
        case "change":
            guard let lane = S3Lane(&words), let number = words.next(UInt64.self),
                let attempt = words.next(UInt32.self), let finishesCreation = words.next(Bool.self)
            else { return nil }
            var ticket = S3Ticket(lane: lane, number: number)
            ticket.attempt = attempt
            ticket.finishesCreation = finishesCreation
            self = .change(ticket)
        case "resume":
            guard let mark = DownloadMark(&words), let offset = words.next(UInt64.self) else { return nil }
            self = .resume(mark, offset: offset)
        default: return nil
        }
    }
}

extension NodeNote {
    package var text: String {
        switch self {
        case .lane(let lane, let isNamedByHost): "lane \(lane.text) \(isNamedByHost)"
        case .unavailable(let mayHaveRun): "unavailable \(mayHaveRun)"
        case .stale: "stale"
        case .created: "created"
        case .download(let mark): "download \(mark.text)"
        case .resumed(let offset): "resumed \(offset)"
        }
    }

    package init?(_ text: String) {
        var words = Words(text)
        switch words.next() {
        case "lane":
            guard let lane = S3Lane(&words), let isNamedByHost = words.next(Bool.self) else { return nil }
            self = .lane(lane, isNamedByHost: isNamedByHost)
        case "unavailable":
            guard let mayHaveRun = words.next(Bool.self) else { return nil }
            self = .unavailable(mayHaveRun: mayHaveRun)
        case "stale": self = .stale
        case "created": self = .created
        case "download":
            guard let mark = DownloadMark(&words) else { return nil }
            self = .download(mark)
        case "resumed":
            guard let offset = words.next(UInt64.self) else { return nil }
            self = .resumed(offset: offset)
        default: return nil
        }
        guard words.isAtEnd else { return nil }
    }
}

extension S3Lane {
    fileprivate var text: String {
        switch self {
        case .inBucket(let mark, let id): "in \(mark.group.rawValue) \(mark.era) \(id.number) \(id.nonce)"
        case .outside(let firstGroup): "outside \(firstGroup)"
        }
    }

    fileprivate init?(_ words: inout Words) {
        switch words.next() {
        case "in":
            guard let group = words.next(UInt64.self), let era = words.next(UInt32.self),
                let number = words.next(UInt64.self), let nonce = words.next(UInt64.self)
            else { return nil }
            self = .inBucket(
                BucketMark(group: GroupID(rawValue: group), era: era), MountSessionID(number: number, nonce: nonce))
        case "outside":
            guard let firstGroup = words.next(UInt32.self) else { return nil }
            self = .outside(firstGroup: firstGroup)
        default: return nil
        }
    }
}

extension DownloadMark {
    private static let noVersion = "-"

    fileprivate var text: String {
        "\(self.contents.low) \(self.contents.high) \(self.version?.description ?? Self.noVersion) \(self.begunAt)"
    }

    fileprivate init?(_ words: inout Words) {
        guard let low = words.next(UInt64.self), let high = words.next(UInt64.self), let word = words.next(),
            let begunAt = words.next(UInt32.self), word == Self.noVersion || VersionID(word) != nil
        else { return nil }
        self.init(contents: Hash128(low: low, high: high), version: VersionID(word), begunAt: begunAt)
    }
}

private struct Words {
    private var rest: ArraySlice<String>

    init(_ text: String) { self.rest = text.fields(" ")[...] }

    var isAtEnd: Bool { self.rest.isEmpty }

    mutating func next() -> String? { self.rest.popFirst() }

    mutating func next<Value: LosslessStringConvertible>(_ type: Value.Type) -> Value? {
        self.next().flatMap { Value($0) }
    }
}
