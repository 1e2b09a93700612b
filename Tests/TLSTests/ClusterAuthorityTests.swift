import Glibc
import Synchronization
import TLS
import Testing

@Suite struct ClusterAuthorityTests {
    private static let lifetime = 1000
    private let now = time(nil)
    private let files: Certificates

    init() throws { self.files = try Certificates() }

    private func server(_ authority: ClusterAuthority, at now: Int? = nil) throws -> TLSContext {
        let issuer = CertificateIssuer(authority, lifetime: Self.lifetime) { ["node1", "10.0.0.1", "a,DNS:other"] }
        return try #require(try issuer.renewed(now: now ?? self.now))
    }

    private func accepts(_ server: TLSContext, trusting authority: ClusterAuthority, host: String = "node1") throws
        -> Bool
    {
        self.files.write("ca.pem", Array(authority.certificate.pem.utf8))
        let client = TLSConnection(try .client(trusting: [self.files.authority]), host: host)
        return (try? Pair(client: client, server: TLSConnection(server)).exchange()) != nil && client.isReady
    }

    @Test func aCertificateIsForItsHostsAndItsAuthorityAlone() throws {
        let authority = try ClusterAuthority(now: self.now)
        let server = try self.server(authority)
        for (host, isNamed) in [("node1", true), ("10.0.0.1", true), ("10.0.0.2", false), ("other", false)] {
            #expect(try self.accepts(server, trusting: authority, host: host) == isNamed, "\(host)")
        }
        #expect(try !self.accepts(server, trusting: ClusterAuthority(now: self.now)))
    }

    @Test func earlierAuthoritiesWorkUntilTheirOverlapsEnd() throws {
        let first = try ClusterAuthority(now: self.now)
        let second = try first.rotated(now: self.now - 100, overlap: 50)
        let third = try ClusterAuthority(encoded: second.rotated(now: self.now - 100, overlap: 90).encoded)
        for (age, expected) in [(99, [true, true, true]), (20, [false, true, true]), (0, [false, false, true])] {
            let server = try self.server(third, at: self.now - age)
            #expect(try [first, second, third].map { try self.accepts(server, trusting: $0) } == expected)
        }
        let abrupt = try self.server(first.rotated(now: self.now, overlap: 0))
        #expect(try !self.accepts(abrupt, trusting: first))
    }

    @Test func onlyTheLatestOverlapsAreKept() throws {
        var all = [try ClusterAuthority(now: self.now)]
        for _ in 0...ClusterAuthority.maxBridges { all.append(try all.last!.rotated(now: self.now, overlap: 100)) }
        let server = try self.server(all.last!)
        #expect(try all.map { try self.accepts(server, trusting: $0) } == [false, true, true, true, true])
    }

    @Test func anIssuerRenewsAtHalfTimeAndAfterAnyChange() throws {
        final class Hosts: Sendable { let names = Mutex(["a"]) }
        let (authority, hosts) = (try ClusterAuthority(now: self.now), Hosts())
        let issuer = CertificateIssuer(authority, lifetime: Self.lifetime) { hosts.names.withLock { $0 } }
        func renews(after seconds: Int) throws -> Bool { try issuer.renewed(now: self.now + seconds) != nil }
        #expect(try [0, 0, 499, 500, 501].map(renews) == [true, false, false, true, false])
        #expect(try renews(after: 10), "the clock went back")
        hosts.names.withLock { $0 = ["a", "b"] }
        #expect(try [11, 12].map(renews) == [true, false])
        issuer.adopt(try authority.rotated(now: self.now, overlap: 20))
        #expect(try [13, 19, 20, 21].map(renews) == [true, false, true, false])
    }

    @Test func damagedBytesAreRefused() throws {
        let bytes = try ClusterAuthority(now: self.now).encoded
        for count in 0..<bytes.count {
            #expect(throws: TLSFailure.self) { try ClusterAuthority(encoded: Array(bytes[..<count])) }
        }
        #expect(throws: TLSFailure.self) { try ClusterAuthority(encoded: bytes + [0]) }
    }

    @Test func aKeyInAFileOfCertificatesIsLeftOut() throws {
        let authority = try ThrowAwayAuthority(name: "test")
        let text = String(decoding: try authority.issue(to: "a").key + authority.pem, as: UTF8.self)
        #expect(Certificate.all(inPEM: text).map { Array($0.pem.utf8) } == [authority.pem])
        #expect(Certificate.all(inPEM: "").isEmpty)
    }
}
