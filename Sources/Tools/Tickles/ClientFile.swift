import Formats
import Platform
import Replication

/// This host's clients on its disk, as lines of `Tickle`. Otherwise no node would know of them after all hosts have lost
/// power. Errors are ignored, because a missing line costs only one client's reset.
struct ClientFile {
    /// Each writing is synced, and a client that only waits has usually been connected for much longer.
    private static let interval = Nanoseconds.seconds(5)

    private let address: HostAddress
    private let writer: LatestWriter
    private var saved: ClientList
    private var savedAt: Instant?

    /// Reads the file.
    init(_ name: String, in directory: String, of address: HostAddress) {
        let path = "\(directory)/\(name)"
        let text = (try? Files.read(path, limit: ClientList.maxConnections * Tickle.maxLineBytes)) ?? []
        let tickles = text.split(separator: UInt8(ascii: "\n")).compactMap { Tickle(line: $0, from: address) }
        self.address = address
        self.saved = ClientList(address: address.bytes, connections: tickles.map(\.connection))
        self.writer = LatestWriter(
            name: "clients",
            write: { bytes, _ throws(FileError) in try Files.replace(path, with: bytes, directory: directory) },
            completion: { _, _ in })
    }

    var clients: ClientList { self.saved }

    /// Does not wait for the disk.
    mutating func save(_ clients: ClientList, now: Instant) {
        guard clients != self.saved else { return }
        if let savedAt, now - savedAt < Self.interval { return }
        self.writer.submit(ClientWatch.lines(for: [clients], from: self.address), version: 0)
        self.saved = clients
        self.savedAt = now
    }
}
