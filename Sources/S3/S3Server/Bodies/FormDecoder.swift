import ByteText
import NIOHTTP1

/// Takes `multipart/form-data` (RFC 7578) apart as it arrives: first the fields, then the contents of the part named `file`. As in
/// S3, later fields are ignored.
struct FormDecoder {
    private enum State {
        /// Up to the next delimiter. The text before the first one has no name.
        case value(name: String?)
        case headers, file, rest
    }

    /// Before the file's contents, and again after them.
    static let maxFieldBytes = 20 << 10

    /// By their names in lower case. Complete once there is a `filename`.
    private(set) var fields: [String: String] = [:]
    private(set) var filename: String?
    /// What the file's length must be.
    var sizes = 0...Int.max

    private let delimiter: [UInt8]
    private var state = State.value(name: nil)
    /// The first delimiter comes without its line break.
    private var buffer = Array("\r\n".utf8)
    /// What is sought does not begin before this offset, so a client that sends byte by byte costs no more than another.
    private var searched = 0
    private var fieldBytes = 0
    private var fileBytes = 0

    static let malformed = S3Error(
        .badRequest, "MalformedPOSTRequest", "The body of your POST request is not well-formed multipart/form-data.")
    static let notOneFile = S3Error.invalidArgument("POST requires exactly one file upload per request.")
    private static let tooManyFields = S3Error(
        .badRequest, "MaxPostPreDataLengthExceededError", "The fields of the form exceed 20 KiB.")

    init(contentType: String) throws(S3Error) {
        guard let boundary = Self.parameters(of: contentType, type: "multipart/form-data")?["boundary"],
            (1...70).contains(boundary.utf8.count)
        else { throw Self.malformed }
        self.delimiter = Array("\r\n--\(boundary)".utf8)
    }

    /// To be called until there is a `filename`.
    mutating func decodeFields(_ bytes: some Sequence<UInt8>) throws(S3Error) {
        self.buffer += bytes
        while true {
            switch self.state {
            case .value(let name):
                guard let bytes = try self.take(upTo: self.delimiter) else { return }
                guard let value = String(validating: bytes, as: UTF8.self) else { throw Self.malformed }
                if let name, self.fields.updateValue(value, forKey: name) != nil {
                    throw .invalidArgument("The form has the field \(name.prefix(100)) twice.")
                }
                self.state = .headers
            case .headers:
                guard !self.buffer.starts(with: "--".utf8) else { throw Self.notOneFile }
                guard let headers = try self.take(upTo: Array("\r\n\r\n".utf8)) else { return }
                let part = try Self.part(headers)
                if part.name == "file" { self.filename = part.filename }
                self.state = part.name == "file" ? .file : .value(name: part.name)
            case .file, .rest: return
            }
        }
    }

    /// Never gives out more than `sizes` allows.
    mutating func decodeFile(_ bytes: some Sequence<UInt8>, into contents: inout [UInt8]) throws(S3Error) {
        self.buffer += bytes
        if case .file = self.state {
            let end = self.find(self.delimiter)
            let count = end ?? self.searched
            self.fileBytes += count
            guard self.fileBytes <= self.sizes.upperBound else {
                throw S3Error(.badRequest, "EntityTooLarge", "Your proposed upload exceeds the maximum allowed size.")
            }
            contents += self.buffer[..<count]
            self.consume(count)
            if end != nil { self.state = .rest }
        }
        guard self.buffer.count <= Self.maxFieldBytes else { throw Self.tooManyFields }
    }

    /// The file counts only if the form has its proper end.
    func finish() throws(S3Error) {
        let parts = self.buffer.split(separator: self.delimiter)
        guard case .rest = self.state, parts.last?.starts(with: "--".utf8) == true else { throw Self.malformed }
        for part in parts.dropLast() {
            guard let end = part.firstRange(of: "\r\n\r\n".utf8) else { throw Self.malformed }
            guard try Self.part(Array(part[..<end.lowerBound])).name != "file" else { throw Self.notOneFile }
        }
        guard self.fileBytes >= self.sizes.lowerBound else {
            throw S3Error(
                .badRequest, "EntityTooSmall", "Your proposed upload is smaller than the minimum allowed size.")
        }
    }

    // MARK: The buffer

    private mutating func find(_ mark: [UInt8]) -> Int? {
        var at = self.searched
        defer { self.searched = at }
        let (first, last) = (mark[0], self.buffer.count - mark.count)
        while at <= last {
            if self.buffer[at] == first, self.buffer[at...].starts(with: mark) { return at }
            at += 1
        }
        return nil
    }

    private mutating func consume(_ count: Int) {
        self.buffer.removeFirst(count)
        self.searched = 0
    }

    private mutating func take(upTo mark: [UInt8]) throws(S3Error) -> [UInt8]? {
        let end = self.find(mark)
        guard self.fieldBytes + self.searched <= Self.maxFieldBytes else { throw Self.tooManyFields }
        guard let end else { return nil }
        defer { self.consume(end + mark.count) }
        self.fieldBytes += end + mark.count
        return Array(self.buffer[..<end])
    }

    // MARK: Headers

    /// - Parameter headers: from the end of the delimiter on.
    private static func part(_ headers: [UInt8]) throws(S3Error) -> (name: String, filename: String) {
        guard let lines = String(validating: headers, as: UTF8.self)?.lines, lines[0].trimmed.isEmpty,
            let header = lines.compactMap({ $0.cut(at: ":") }).first(where: {
                $0.before.lowercased() == "content-disposition"
            }),
            let parameters = Self.parameters(of: header.after, type: "form-data"), let name = parameters["name"]
        else { throw Self.malformed }
        // Some browsers send the whole path.
        let path = parameters["filename"] ?? ""
        let last = path.cut(atLast: "/")?.after ?? path
        return (name.lowercased(), last.cut(atLast: "\\")?.after ?? last)
    }

    /// Of `type; name=value; name="value"`. Browsers write a quotation mark in a value as `%22`.
    private static func parameters(of header: String, type: String) -> [String: String]? {
        var items: [[UInt8]] = [[]]
        var isQuoted = false
        for byte in header.utf8 {
            switch Unicode.Scalar(byte) {
            case "\"": isQuoted.toggle()
            case ";" where !isQuoted: items.append([])
            default: if isQuoted || !byte.isBlank { items[items.count - 1].append(byte) }
            }
        }
        let texts = items.map { String(decoding: $0, as: UTF8.self) }
        guard !isQuoted, texts[0].lowercased() == type else { return nil }
        let pairs = texts.compactMap { $0.cut(at: "=") }.map { ($0.before.lowercased(), $0.after) }
        return Dictionary(pairs) { first, _ in first }
    }
}
