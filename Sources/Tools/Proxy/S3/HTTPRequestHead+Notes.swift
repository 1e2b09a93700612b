import NIOCore
import NIOHTTP1
import S3Proxy

extension HTTPRequestHead {
    var isChange: Bool { ![.GET, .HEAD, .OPTIONS].contains(self.method) }
    var isChunked: Bool { self.headers.contains(name: "transfer-encoding") }
    var awaitsPermission: Bool { self.headers.first(name: "expect")?.lowercased() == "100-continue" }
    var bucketAddress: BucketAddress { BucketAddress(host: self.headers.first(name: "host") ?? "", target: self.uri) }

    /// Whether it says that its body is too large to be kept.
    var announcesLargeBody: Bool {
        let length =
            self.headers.first(name: "content-length") ?? self.headers.first(name: "x-amz-decoded-content-length")
        return length.flatMap { Int($0) } ?? 0 > KeptBody.maxBytes
    }

    /// Asks for a lane. A node that knows no proxies takes it for a browser's question, and changes nothing.
    init(openingLaneAt address: BucketAddress) {
        self.init(version: .http1_1, method: .OPTIONS, uri: address.path, headers: ["host": address.host])
    }

    /// As the client has sent it, with one more header. Without a key, the proxy can sign no note.
    func encoded(with note: ProxyNote, signedAs file: ProxyFile) -> ByteBuffer {
        var bytes = ByteBuffer(string: "\(self.method.rawValue) \(self.uri) \(self.version)\r\n")
        for (name, value) in self.headers { bytes.writeString("\(name): \(value)\r\n") }
        if let accessKey = file.accessKey, let secret = file.secretKey {
            let digest = RequestDigest(method: self.method.rawValue, target: self.uri) { self.headers[$0] }
            let signed = SignedNote(note, for: digest, accessKey: accessKey, secret: secret)
            bytes.writeString("\(ProxyNote.header): \(signed.text)\r\n")
        }
        bytes.writeStaticString("\r\n")
        return bytes
    }
}
