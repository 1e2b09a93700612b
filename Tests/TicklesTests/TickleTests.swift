import Formats
import Testing

@testable import Tickles

@Suite struct TickleTests {
    private static func tickle(_ line: String, from server: String = "10.0.0.100") -> Tickle? {
        Tickle(line: Array(line.utf8)[...], from: HostAddress(server)!)
    }

    @Test func aRoundHasALineForEachConnectionUpToTheLimit() throws {
        let address = try #require(HostAddress("10.0.0.100"))
        let lists = [8, 9].map { (host: UInt8) in
            let connections = (1...40_000).map { ClientConnection(host: [10, 0, 0, host], port: $0, serverPort: 7001) }
            return ClientList(address: address.bytes, connections: connections)
        }
        let lines = ClientWatch.lines(for: lists, from: address)
        #expect(lines.count { $0 == UInt8(ascii: "\n") } == ClientList.maxConnections)
    }

    @Test(arguments: [("10.0.0.100", "10.0.0.9", 20), ("fd00::100", "fd00::9", 40)])
    func itIsFourBareAcknowledgements(server: String, client: String, headerBytes: Int) throws {
        let line = "\(server) 7001 \(client) 43122"
        let tickle = try #require(Self.tickle(line, from: server))
        #expect(tickle.line == line)
        let addresses = tickle.server.bytes + tickle.client.bytes
        #expect(Set(tickle.packets).count == 4)
        for packet in tickle.packets {
            let segment = Array(packet[headerBytes...])
            #expect(Array(packet[..<headerBytes].suffix(addresses.count)) == addresses)
            #expect(segment.count == 20 && segment.starts(with: [0x1b, 0x59, 0xa8, 0x72]) && segment[13] == 0x10)
            let covered = addresses + [0, 6, 0, 20] + segment
            let sum = covered.enumerated().reduce(0) { $0 + Int($1.element) * ($1.offset % 2 == 0 ? 256 : 1) }
            #expect(sum % 0xffff == 0)
        }
    }

    @Test(arguments: [
        "", "10.0.0.100 7001 10.0.0.9", "10.0.0.100 7001 10.0.0.9 1 2", "10.0.0.1 7001 10.0.0.9 1",
        "10.0.0.100 0 10.0.0.9 1", "10.0.0.100 7001 10.0.0.9 0", "10.0.0.100 7001 10.0.0.9 65536",
        "10.0.0.100 7001 10.0.0.9\0x 1", "10.0.0.100 7001 host.example 1", "10.0.0.100 7001 fd00::9 1",
        "10.0.0.100 7001 10.0.0.100 1", "10.0.0.100 7001 127.0.0.1 1", "10.0.0.100 7001 0.0.0.0 1",
        "10.0.0.100 7001 169.254.1.1 1", "10.0.0.100 7001 224.0.0.1 1", "10.0.0.100 7001 255.255.255.255 1",
    ])
    func aLineThatNamesNoClientOfTheAddressIsRefused(line: String) { #expect(Self.tickle(line) == nil) }

    @Test(arguments: ["::1", "::", "::ffff:10.0.0.9", "fe80::9", "ff02::1", "10.0.0.9"])
    func anIPv6ClientIsAnotherHost(client: String) {
        #expect(Self.tickle("fd00::100 7001 \(client) 1", from: "fd00::100") == nil)
    }

    @Test func aListIsBounded() {
        let connection = ClientConnection(host: [10, 0, 0, 9], port: 1, serverPort: 2)
        let many = Array(repeating: connection, count: ClientList.maxConnections + 1)
        #expect(ClientList(address: [10, 0, 0, 100], connections: many).count == ClientList.maxConnections)
    }
}
