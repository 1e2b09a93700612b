import TLS
import Testing

@Suite struct TLSConnectionTests {
    private static let long = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 &* 7 >> 3) }

    @Test func whatOneSideSaysTheOtherReadsHoweverItIsCut() throws {
        let pair = try Pair(Certificates())
        var draw = Draw(state: 1)
        try pair.exchange { _ in Int.random(in: 1...300, using: &draw) }
        #expect(pair.client.isReady && pair.server.isReady)
        try pair.client.say(Self.long)
        try pair.server.say([1, 2, 3])
        try pair.exchange { _ in Int.random(in: 1...30_000, using: &draw) }
        #expect(pair.atServer == Self.long)
        #expect(pair.atClient == [1, 2, 3])
    }

    @Test func whoSaysNoMoreIsStillAnswered() throws {
        let pair = try Pair(Certificates())
        try pair.exchange()
        try pair.client.say([1])
        pair.client.end()
        try pair.exchange()
        #expect(pair.server.isInputEnded)
        try pair.server.say(Self.long)
        try pair.exchange()
        #expect(pair.atClient == Self.long)
    }

    /// Whatever happens to bytes on the way: nothing is taken for what the other side said that it has not said, and nothing traps.
    @Test(arguments: 0..<150)
    func changedBytesAreNeverTaken(seed: Int) throws {
        let pair = try Pair(Self.certificates)
        var draw = Draw(state: UInt64(seed))
        let begins = Int.random(in: 0...6, using: &draw)
        var number = 0
        func change(_ bytes: inout [UInt8]) {
            number += 1
            guard number > begins, !bytes.isEmpty else { return }
            let at = Int.random(in: bytes.indices, using: &draw)
            switch Int.random(in: 0...5, using: &draw) {
            case 0: bytes[at] ^= 1 << UInt8.random(in: 0...7, using: &draw)
            case 1: bytes.removeSubrange(at...)
            case 2: bytes.remove(at: at)
            case 3: bytes.insert(contentsOf: (0...40).map { _ in UInt8.random(in: 0...255, using: &draw) }, at: at)
            case 4: bytes += bytes
            default: break
            }
        }
        do {
            try pair.exchange(cut: { _ in Int.random(in: 1...5000, using: &draw) }, change: change)
            for _ in 0..<3 where pair.client.isReady && pair.server.isReady {
                try pair.client.say(Self.long)
                try pair.server.say(Self.long)
                try pair.exchange(cut: { _ in Int.random(in: 1...30_000, using: &draw) }, change: change)
            }
        } catch { #expect(!error.description.isEmpty) }
        let said = Self.long + Self.long + Self.long
        #expect(said.starts(with: pair.atServer))
        #expect(said.starts(with: pair.atClient))
    }

    private static let certificates = try! Certificates()

    @Test(arguments: 0..<200)
    func bytesOfNobodyEndTheConnection(seed: Int) throws {
        var draw = Draw(state: UInt64(seed))
        let server = TLSConnection(try Self.certificates.server())
        let length = Int.random(in: 1...2000, using: &draw)
        // As a handshake's record may begin.
        let bytes = [0x16, 3, UInt8.random(in: 0...4, using: &draw), UInt8(length >> 8), UInt8(length & 255), 1]
        #expect(throws: TLSFailure.self) {
            _ = try Pair.read(bytes + (0..<20_000).map { _ in UInt8.random(in: 0...255, using: &draw) }, by: server)
        }
        #expect(!server.isReady)
    }

    // MARK: Who is let in

    private func refusal(of pair: Pair) -> String {
        do {
            try pair.exchange()
            return ""
        } catch { return error.description }
    }

    @Test func aServerOfAnotherAuthorityOrNameOrTimeIsRefused() throws {
        let (one, other, old) = (try Certificates(), try Certificates(), try Certificates(days: -2))
        let stranger = Pair(
            client: TLSConnection(try .client(trusting: [one.authority]), host: "localhost"),
            server: TLSConnection(try other.server()))
        #expect(self.refusal(of: stranger).contains("certificate"))
        #expect(self.refusal(of: try Pair(one, host: "elsewhere")).contains("hostname mismatch"))
        #expect(self.refusal(of: try Pair(one, host: "10.0.0.1")).contains("IP address mismatch"))
        #expect(self.refusal(of: try Pair(old)).contains("expired"))
        #expect(self.refusal(of: try Pair(one, host: "127.0.0.1")) == "")
    }

    @Test func aServersOwnCertificateIsAsGoodAsItsAuthority() throws {
        let certificates = try Certificates()
        let pair = Pair(
            client: TLSConnection(try .client(trusting: [certificates.files.certificate])),
            server: TLSConnection(try certificates.server()))
        #expect(self.refusal(of: pair) == "")
    }

    @Test func clientsNeedACertificateWhereTheServerWantsOne() throws {
        let certificates = try Certificates()
        func pair(_ identity: (certificate: String, key: String)?) throws -> Pair {
            Pair(
                client: TLSConnection(try .client(trusting: [certificates.authority], identity: identity)),
                server: TLSConnection(try certificates.server(wantsClients: true)))
        }
        #expect(self.refusal(of: try pair(nil)).contains("did not return a certificate"))
        let directory = certificates.directory
        #expect(self.refusal(of: try pair((directory + "/client.pem", directory + "/client.key"))) == "")
    }

    @Test func aCertificateDoesNotStandInForTheSecret() throws {
        let (certificates, secret) = (try Certificates(), [UInt8](repeating: 1, count: 32))
        let dialled = Pair(
            client: TLSConnection(.secret(isServer: false), secret: secret),
            server: TLSConnection(try certificates.server()))
        #expect(self.refusal(of: dialled) != "" && !dialled.client.isReady)
        let accepted = Pair(
            client: TLSConnection(try .client(trusting: [certificates.authority])),
            server: TLSConnection(.secret(isServer: true), secret: secret))
        #expect(self.refusal(of: accepted) != "" && !accepted.server.isReady)
    }

    @Test func aSecretInCommonIsEnough() throws {
        func pair(_ one: UInt8, _ other: UInt8) -> Pair {
            Pair(
                client: TLSConnection(.secret(isServer: false), secret: [UInt8](repeating: one, count: 32)),
                server: TLSConnection(.secret(isServer: true), secret: [UInt8](repeating: other, count: 32)))
        }
        let friends = pair(1, 1)
        try friends.exchange()
        try friends.client.say(Self.long)
        try friends.exchange()
        #expect(friends.atServer == Self.long)
        #expect(self.refusal(of: pair(1, 2)) != "")
    }
}
