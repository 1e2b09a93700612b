import Client
import Foundation
import TLS
import Testing

/// The commands' own connection, against a real node.
struct ClientSocketTests {
    @Test func bytesThatArriveWithTheEndOfTLSAreRead() throws {
        let cluster = try TestCluster(nodes: 1, options: ["--tls"])
        let authority = cluster.path + "/tls/ca.pem"
        let context = try TLSContext.client(trusting: [authority])
        let socket = try ClientSocket(host: "127.0.0.1", port: cluster.port(1), timeoutMilliseconds: 60_000)
        try socket.encrypt(ClientTLS(context: context, checksHost: false, authority: authority), host: "127.0.0.1")
        try socket.send(Array("PING\r\nQUIT\r\n".utf8))
        // A slow reader gets the replies and the end at once.
        Thread.sleep(forTimeInterval: 0.5)
        #expect(try [socket.line(), socket.line()] == ["+PONG", "+OK"])
        #expect(throws: ClientError.self) { try socket.line() }
    }
}
