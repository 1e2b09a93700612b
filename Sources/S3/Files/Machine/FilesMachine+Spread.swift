internal import Formats
package import Replication

extension FilesMachine: SpreadContents {
    package var spread: ContentsSpread? {
        let placement = self.placement
        guard let spread = placement.spread else { return nil }
        let holders =
            (spread.slots ?? spread.nextSlots).map { table in (0..<SlotTable.count).map { table[$0] } } ?? [
                placement.holders.map(\.node)
            ]
        return ContentsSpread(
            copies: Int(spread.copies), holders: Set(holders).subtracting([[]]),
            awaited: placement.next.filter { !placement.whole.contains($0) }.map(\.node))
    }

    package func command(settingCopies copies: UInt8) -> [UInt8] { FilesCommand.spread(copies: copies).encoded }

    /// `Placement.version`, without decoding the rest.
    package var placementVersion: UInt64 { self.map[Key.placement]?.word(at: 0) ?? 0 }
}

// A spread is the end of its record or reply, if there is one: u8 copies, u64 version of the voters, the sites by node, and both
// tables. A table is its nodes and, unless there are none, a u64 for each slot.

extension [UInt8] {
    mutating func append(site: ChunkSite, of node: NodeID) {
        self.append(littleEndian: node.rawValue)
        self.append(string: Array(site.zone.description.utf8))
        self.append(littleEndian: site.megabytes)
        self.append(littleEndian: UInt16(site.maxSlots))
    }

    mutating func append(spread: Placement.Spread?) {
        guard let spread else { return }
        self.append(spread.copies)
        self.append(littleEndian: spread.votersVersion)
        self.append(all: spread.sites.sorted { $0.key < $1.key }) { $0.append(site: $1.value, of: $1.key) }
        for table in [spread.slots, spread.nextSlots] {
            self.append(all: table?.nodes ?? []) { $0.append(littleEndian: $1.rawValue) }
            for mask in table?.masks ?? [] { self.append(littleEndian: mask) }
        }
    }
}

extension ByteReader {
    mutating func site() throws(MalformedBytes) -> (NodeID, ChunkSite) {
        let node = NodeID(try self.read(UInt32.self))
        guard let zone = Zone(String(decoding: try self.string(), as: UTF8.self)) else {
            throw MalformedBytes("no zone")
        }
        var site = ChunkSite(zone: zone, megabytes: try self.read(UInt32.self))
        site.maxSlots = Int(try self.read(UInt16.self))
        return (node, site)
    }

    mutating func spread() throws(MalformedBytes) -> Placement.Spread? {
        guard self.remaining > 0 else { return nil }
        var spread = Placement.Spread(copies: try self.read(UInt8.self), votersVersion: try self.read(UInt64.self))
        let sites = try self.all { reader throws(MalformedBytes) in try reader.site() }
        spread.sites = Dictionary(sites) { $1 }
        (spread.slots, spread.nextSlots) = (try self.slotTable(), try self.slotTable())
        return spread
    }

    private mutating func slotTable() throws(MalformedBytes) -> SlotTable? {
        let nodes = try self.all { reader throws(MalformedBytes) in NodeID(try reader.read(UInt32.self)) }
        guard !nodes.isEmpty else { return nil }
        var masks: [UInt64] = []
        for _ in 0..<SlotTable.count { masks.append(try self.read(UInt64.self)) }
        return SlotTable(nodes: nodes, masks: masks)
    }
}
