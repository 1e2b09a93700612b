import Foundation
import Fuzzing
import NIOCore
import Testing

@testable import S3Server

/// Whatever is sent, the server answers or closes, and serves on.
@Suite struct HostileTests {
    /// What is hardly HTTP any more.
    @Test func damagedRequests() async throws {
        let requests = [
            "GET /photos?list-type=2 HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n",
            "PUT /photos/a HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello",
            "PUT /photos/a HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
            """
            GET /photos?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=TESTKEY%2F20261217%2Fus-east-1%2Fs3%2Faws4_request\
            &X-Amz-Date=20261217T192040Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=00 HTTP/1.1\r\nhost: a\r\n\r\n
            """,
            """
            GET /photos HTTP/1.1\r\nhost: a\r\nx-amz-date: 20261217T192040Z\r\nauthorization: AWS4-HMAC-SHA256 \
            Credential=TESTKEY/20261217/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=00\r\n\r\n
            """,
        ].map { Array($0.utf8) }
        try await withServer(idleTimeout: .milliseconds(20)) { client in
            for var chance in FuzzInputs("damaged HTTP", quick: 100) {
                _ = try await client.exchange(chance.damage(chance.pick(requests)))
            }
        }
        try await withServer { (client) async throws in
            #expect(try await client.send("GET", "/photos").status == 200)
        }
    }

    @Test func bucketNames() {
        for name in ["abc", "a.b", "photos-2026.example", "1.2.3", "192.168.5.300", String(repeating: "a", count: 63)] {
            #expect(Exchange.isBucketName(name), "\(name)")
        }
        for name in [
            "ab", "192.168.5.123", "foo-", "-foo", "foo..bar", "foo-.bar", "foo.-bar", ".foo", "foo.", "Foo", "a_b",
            String(repeating: "a", count: 64),
        ] {
            #expect(!Exchange.isBucketName(name), "\(name)")
        }
    }

    /// Those who read nothing of what they asked for, and those who send half of what they promised, take all the room there is, and
    /// nobody lets them go.
    @Test(.timeLimit(.minutes(10))) func slowClientsStopNobody() async throws {
        let film = [UInt8](repeating: 7, count: 1 << 20) + [UInt8](repeating: 9, count: 7 << 20)
        try await withServer(idleTimeout: .hours(1), memory: 16 << 20) { client in
            #expect(try await client.send("PUT", "/photos/film", body: film).status == 200)
            var slow: [Int32] = []
            defer { for descriptor in slow { close(descriptor) } }
            for _ in 0..<10 {
                slow.append(try #require(client.connect(sending: client.request("GET", "/photos/film"))))
                let half = client.request("PUT", "/photos/half", body: film, sent: Array(film.prefix(900_000)))
                slow.append(try #require(client.connect(sending: half)))
            }
            try await Task.sleep(for: .seconds(1))
            #expect(try await client.send("GET", "/photos/film").body == film)
            #expect(try await client.send("PUT", "/photos/other", body: film).status == 200)
            #expect(try await client.send("GET", "/photos/other").body == film)
        }
    }
}
