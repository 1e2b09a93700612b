package import Catalog
import Formats
import PageStore
package import Replication

/// A file of the quarantine on its way to this node.
struct TailFetch {
    var name: String
    var source: NodeID
    var bytes: [UInt8] = []
    /// Of the last request, or of the failure after which the next attempt waits.
    var askedAt: Instant
    /// All of it has arrived, and the disk is writing it.
    var arrived: KeptTail?
}

/// Every node keeps a copy of every file of the quarantine that holds a lost write, so the writes outlive the disk, and the
/// membership, of the node that lost them. A node fetches one file at a time, and tells the catalog when its copy is durable.
extension NodeCore {
    /// A log holds no more than this that is not agreed.
    private static let maxTailBytes: UInt64 = 1 << 30

    /// The files that must be on the disk.
    package var keptTails: [String] { self.tails.kept.map(\.name) }
    /// Changes whenever they may have.
    package var keptTailsVersion: UInt64 { self.tails.keptVersion }

    func copyTails() {
        guard !self.catalog.tails.items.isEmpty || !self.tails.damaged.isEmpty, self.ticks % 4 == 0,
            self.isCatalogCurrent
        else { return }
        self.settleDamagedTails()
        if let fetch = self.tails.fetch {
            guard fetch.arrived == nil,
                self.silence(of: fetch.source, since: fetch.askedAt) >= .seconds(1) + 4 * self.roundTrip
            else { return }
            self.tails.fetch = nil
        }
        guard self.hasAgreed(on: .recovery), self.disk.isWell, !self.isStopping else { return }
        let sources = self.lackingTails.filter { file in
            self.peers.contains { $0.member.node == file.node && $0.isConnected && !$0.isUnreachable }
        }
        guard !sources.isEmpty else { return }
        // By chance, so that one unreadable copy holds up no other.
        let file = sources[Int(self.random.below(UInt64(sources.count)))]
        self.tails.fetch = TailFetch(name: file.name, source: file.node, askedAt: self.now)
        self.effects.messages.append((file.node, .quarantine(TailTransfer(file.name, offset: 0, .wanted))))
    }

    /// Other nodes' copies of the files that this node should have and does not.
    package var lackingTails: [TailLedger.File] {
        let kept = Set(self.keptTails)
        return self.catalog.tails.listed.flatMap(\.files).filter {
            !kept.contains($0.name) && self.isKnown($0.node) && Quarantine.isName($0.name)
        }
    }

    /// Whether this node has lost writes that no node that stays in the cluster has yet.
    var holdsOnlyCopyOfTail: Bool {
        guard self.hasAgreed(on: .recovery) else { return false }
        let ledger = self.catalog.tails
        return self.tails.kept.contains { tail in
            guard let item = ledger.item(with: tail.name, of: nil) else { return self.untoldTails > 0 }
            return !item.isDropped && item.writes > 0
                && !item.files.contains {
                    $0.name == tail.name && self.isKnown($0.node) && !self.register.isLeaving($0.node)
                }
        }
    }

    func receive(_ transfer: TailTransfer, from node: NodeID) {
        guard case .piece(let size, let bytes) = transfer.body else {
            return self.effects.snapshots.append(.lendTail(name: transfer.name, offset: transfer.offset, to: node))
        }
        guard let fetch = self.tails.fetch, fetch.name == transfer.name, fetch.source == node, fetch.arrived == nil,
            transfer.offset == fetch.bytes.count, !bytes.isEmpty, size <= Self.maxTailBytes
        else { return }
        let received = transfer.offset + UInt64(bytes.count)
        self.tails.fetch!.bytes += bytes
        self.tails.fetch!.askedAt = self.now
        guard received >= size else {
            return self.effects.messages.append(
                (node, .quarantine(TailTransfer(fetch.name, offset: received, .wanted))))
        }
        let file = self.tails.fetch!.bytes
        // A corrupt copy is not taken. Another attempt follows after a pause.
        guard let item = try? Quarantine.decode(file) else { return }
        self.tails.fetch!.arrived = KeptTail(name: fetch.name, item)
        self.effects.snapshots.append(.copyTail(name: fetch.name, file))
    }

    /// - Parameter size: of the whole file; 0 if it cannot be read.
    package func tailLent(_ name: String, offset: UInt64, size: UInt64, bytes: [UInt8], to node: NodeID) {
        self.effects.messages.append(
            (node, .quarantine(TailTransfer(name, offset: offset, .piece(size: size, bytes: bytes)))))
    }

    package func tailCopied(_ name: String, isDurable: Bool) {
        if let file = self.containment?.takeFile(named: name) {
            if isDurable, !self.keptTails.contains(name) { self.tails.kept.append(file) }
            return
        }
        guard let tail = self.tails.fetch?.arrived, tail.name == name else { return }
        guard isDurable else {
            (self.tails.fetch!.arrived, self.tails.fetch!.askedAt) = (nil, self.now)
            return
        }
        self.tails.fetch = nil
        if !self.keptTails.contains(name) { self.tails.kept.append(tail) }
    }

    // MARK: Damage

    /// A file is missing or corrupt. This node stops vouching for it (`TailLedger.Word.lacks`), and fetches another copy.
    func tailRotten(_ name: String, _ reason: String, window: Nanoseconds) {
        guard !self.tails.damaged.contains(name) else { return }
        self.tails.kept.removeAll { $0.name == name }
        self.tails.damaged.append(name)
        self.noteRot(window)
        self.effects.events.append(.tailDamaged(file: name, reason: reason))
    }

    private func settleDamagedTails() {
        for name in self.tails.damaged where !self.lackingTails.contains(where: { $0.name == name }) {
            self.tails.damaged.removeAll { $0 == name }
            let isFetched = self.keptTails.contains(name)
            if !isFetched { self.effects.snapshots.append(.dropTail(name: name)) }
            self.repairedRot(
                bytes: 0, "quarantine/\(name) " + (isFetched ? "fetched again" : "is lost: no other node has it"))
        }
    }
}
