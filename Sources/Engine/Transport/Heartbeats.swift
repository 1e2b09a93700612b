import CKintsugi
import Digests
package import Formats
import Glibc
import Listening
package import NIOCore
import Platform
package import Replication
import Synchronization

/// Says that this process lives, and records who else does, on a thread and a socket of its own: neither a sync nor a
/// busy core delays a beat. Nor does a name server: the thread is told addresses, and looks up none.
///
/// Beats are datagrams on the peer port, each with an HMAC: one that is lost costs an interval, where a stream would
/// hold back all that follow until its retransmission timer fires. (docs/decisions/0005)
package final class Heartbeats: Sendable {
    package struct Arrival: Sendable {
        /// CLOCK_BOOTTIME.
        package var at: Instant
        package var beat: Beat
        /// Where it came from.
        package var source: SocketAddress?
    }

    private typealias Told = (beat: Beat?, address: SocketAddress?, source: SocketAddress?)

    /// One peer. The locks are held for a copy's time; the thread never waits for one, but does without.
    private final class Slot: Sendable {
        let node: NodeID
        /// Of each process under the node's number the last beat, the latest last; two at most.
        let heard = Mutex<[Arrival]>([])
        /// What to tell it, and where; also where its own beats come from, if that is elsewhere.
        let told = Mutex<Told>((nil, nil, nil))
        /// The thread's alone.
        let freshness = Mutex(BeatFreshness(challenge: .random(in: 0 ... .max)))

        init(_ node: NodeID) { self.node = node }
    }

    private let local: LocalPeer
    private let interval: Nanoseconds
    private let slots: Mutex<[Slot]>
    /// Of other nodes with the cluster's key a few, and where their beats came from.
    private let strangers = Mutex<[MemberID: SocketAddress]>([:])
    private let socket: Int32
    private let thread = JoinableThread()
    private let isStopping = Atomic<Bool>(false)
    private let agreedVersion = Atomic<UInt16>(0)
    private let lastTurn = Atomic<UInt64>(0)
    /// Called on the thread, once, where the core has not ended a turn for `stall` while this thread ran: nobody else could say so.
    private let onStall: @Sendable () -> Void
    package static let stall = Nanoseconds.seconds(5)
    private let oldestSync: @Sendable () -> UInt64

    private struct NoAddress: Error, CustomStringConvertible { let description = "no such address" }

    /// - Parameters:
    ///   - interval: between two beats to each peer.
    ///   - oldestSync: when the journal's oldest unfinished sync began (CLOCK_BOOTTIME nanoseconds), 0 if none.
    package init(
        local: LocalPeer, peers: [PeerAddress], interval: Nanoseconds, oldestSync: @escaping @Sendable () -> UInt64,
        onStall: @escaping @Sendable () -> Void
    ) throws {
        self.local = local
        self.interval = interval
        self.slots = Mutex(peers.map { Slot($0.member.node) })
        self.oldestSync = oldestSync
        self.onStall = onStall
        let own = PeerAddress(member: local.member, host: local.listenHost, port: local.listenPort)
        guard let address = own.numeric ?? own.lookedUp(isIPv6: local.isIPv6) else { throw NoAddress() }
        let socket = Glibc.socket(
            local.isIPv6 ? AF_INET6 : AF_INET, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        self.socket = socket
        let code = address.withSockAddr { bind(socket, $0, socklen_t($1)) == 0 ? 0 : errno }
        guard code == 0 else {
            close(socket)
            throw IOError(errnoCode: code, reason: "bind")
        }
    }

    package func start() {
        self.lastTurn.store(bootTime.nanoseconds, ordering: .relaxed)
        self.thread.start(name: "heartbeat") { [self] in self.run() }
    }

    package func stop() {
        self.isStopping.store(true, ordering: .relaxed)
        self.thread.join()
        close(self.socket)
    }

    // MARK: From the core loop

    /// The core has just finished a turn.
    package func coreTurned(at instant: Instant) { self.lastTurn.store(instant.nanoseconds, ordering: .relaxed) }

    /// The version that all nodes of the cluster speak.
    package func agree(on version: UInt16) { self.agreedVersion.store(version, ordering: .relaxed) }

    package func reach(_ node: NodeID, at address: SocketAddress) {
        guard let slot = self.slot(node) else { return }
        slot.told.withLock { $0.address = address }
    }

    /// A peer's beats come from here.
    ///
    /// 1. A node starts at another address, and connects to its peers.
    /// 2. They have a connection, and do not ask where it is now. Their beats go to where it was.
    ///
    /// The address that it is known by counts all the same: a network may show another source than leads back.
    package func hear(_ node: NodeID, from source: SocketAddress) {
        guard let slot = self.slot(node) else { return }
        slot.told.withLock { $0.source = source }
    }

    /// What a peer is to hear from here on. Ages are the thread's to say.
    package func tell(_ node: NodeID, _ beat: Beat) {
        guard let slot = self.slot(node) else { return }
        slot.told.withLock { $0.beat = beat }
    }

    /// The newest beat of each process that is heard under a node's number, the latest last.
    package func latest(of node: NodeID) -> [Arrival] {
        guard let slot = self.slot(node) else { return [] }
        return slot.heard.withLock { $0 }
    }

    private func slot(_ node: NodeID) -> Slot? { self.slots.withLock { $0.first { $0.node == node } } }

    /// Nodes have come or gone.
    package func follow(_ nodes: [NodeID]) {
        self.slots.withLock { slots in
            slots = nodes.map { node in slots.first { $0.node == node } ?? Slot(node) }
        }
    }

    package func takeStrangers() -> [MemberID: SocketAddress] {
        self.strangers.withLock { strangers in
            defer { strangers = [:] }
            return strangers
        }
    }

    // MARK: On the thread

    private static let magic: UInt32 = 0x3242_484b  // "KHB2"
    private static let proofBytes = 16

    private func run() {
        // Granted or not: a beat matters more than a client's request.
        _ = kintsugi_raise_priority(-10)
        var keys = self.local.keys.accepted
        var seals = keys.map { HMACSHA256(key: $0) }
        var slots = self.slots.withLock { $0 }
        var told: [Told] = slots.map { _ in (nil, nil, nil) }
        var nextSend = bootTime.nanoseconds
        var number = UInt64(0)
        var lastTurn = (at: UInt64(0), number: number)
        var buffer = [UInt8](repeating: 0, count: 2048)
        while !self.isStopping.load(ordering: .relaxed) {
            let now = bootTime.nanoseconds
            if now >= nextSend {
                number += 1
                if let new = self.local.keys.acceptedIfAvailable, new != keys {
                    keys = new
                    seals = new.map { HMACSHA256(key: $0) }
                }
                let turn = self.lastTurn.load(ordering: .relaxed)
                // By beats, as a process that was stopped has not stalled.
                if turn != lastTurn.at { lastTurn = (turn, number) }
                if number - lastTurn.number == Self.stall / self.interval + 1 { self.onStall() }
                if let new = self.slots.withLockIfAvailable({ $0 }), !new.elementsEqual(slots, by: ===) {
                    slots = new
                    told = slots.map { _ in (nil, nil, nil) }
                }
                for at in slots.indices {
                    if let new = slots[at].told.withLockIfAvailable({ $0 }) { told[at] = new }
                    let challenges = slots[at].freshness.withLock { $0.challenges }
                    self.send(told[at], number, challenges, to: slots[at].node, seals[0])
                }
                nextSend = max(nextSend + self.interval, now)
            }
            // What arrives meanwhile waits in the socket, and is noted up to 25 ms later: the silence that is allowed has room
            // for that, and an idle node wakes a third as often.
            usleep(UInt32(min(nextSend - now, .milliseconds(25)) / 1000))
            while true {
                var source = sockaddr_storage()
                var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
                let count = withUnsafeMutablePointer(to: &source) { source in
                    source.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                        recvfrom(self.socket, &buffer, buffer.count, Int32(MSG_DONTWAIT), $0, &length)
                    }
                }
                guard count > 0 else { break }
                let unproved = buffer.withUnsafeBytes {
                    self.receive(UnsafeRawBufferPointer(rebasing: $0[..<count]), from: source, slots, seals)
                }
                guard let (at, challenges) = unproved else { continue }
                // Also to where it came from: the sender may have moved.
                let from = Self.address(source)
                self.send(
                    (told[at].beat, told[at].address ?? from, from), number, challenges, to: slots[at].node, seals[0])
            }
        }
    }

    private static func address(_ source: sockaddr_storage) -> SocketAddress? {
        switch Int32(source.ss_family) {
        case AF_INET: withUnsafeBytes(of: source) { SocketAddress($0.loadUnaligned(as: sockaddr_in.self), host: "") }
        case AF_INET6: withUnsafeBytes(of: source) { SocketAddress($0.loadUnaligned(as: sockaddr_in6.self), host: "") }
        default: nil
        }
    }

    private func note(_ stranger: MemberID, at source: sockaddr_storage) {
        let address = Self.address(source)
        _ = self.strangers.withLockIfAvailable { strangers in
            if strangers.count < 16 { strangers[stranger] = address }
        }
    }

    private func send(
        _ told: Told, _ number: UInt64, _ challenges: BeatFreshness.Challenges, to node: NodeID, _ seal: HMACSHA256
    ) {
        guard let address = told.address else { return }
        let (turn, sync) = (self.lastTurn.load(ordering: .relaxed), self.oldestSync())
        let now = bootTime.nanoseconds
        var beat = told.beat ?? Beat(run: self.local.history.last)
        beat.coreAge = now > turn ? now - turn : 0
        beat.syncAge = sync > 0 && now > sync ? now - sync : 0
        var out: [UInt8] = []
        out.reserveCapacity(256)
        out.append(littleEndian: Self.magic)
        out.append(littleEndian: self.local.cluster.high)
        out.append(littleEndian: self.local.cluster.low)
        out.append(self.local.member)
        out.append(littleEndian: node.rawValue)
        out.append(littleEndian: number)
        beat.encode(into: &out)
        challenges.encode(into: &out)
        out.append(contentsOf: out.withUnsafeBytes { seal.code(of: $0) }[..<Self.proofBytes])
        func send(to address: SocketAddress) {
            _ = address.withSockAddr { sendto(self.socket, out, out.count, Int32(MSG_DONTWAIT), $0, socklen_t($1)) }
        }
        send(to: address)
        if let source = told.source, source != address { send(to: source) }
    }

    /// - Returns: for a beat that does not prove that it is new, its sender's slot and what to answer with.
    private func receive(
        _ bytes: UnsafeRawBufferPointer, from source: sockaddr_storage, _ slots: [Slot], _ seals: [HMACSHA256]
    ) -> (slot: Int, answer: BeatFreshness.Challenges)? {
        guard bytes.count > Self.proofBytes else { return nil }
        let body = UnsafeRawBufferPointer(rebasing: bytes.dropLast(Self.proofBytes))
        let proof = bytes.suffix(Self.proofBytes)
        guard seals.contains(where: { areEqualInConstantTime($0.code(of: body)[..<Self.proofBytes], proof) }) else {
            return nil
        }
        var reader = ByteReader(body)
        guard (try? reader.read(UInt32.self)) == Self.magic, let high = try? reader.read(UInt64.self),
            let low = try? reader.read(UInt64.self), ClusterID(high: high, low: low) == self.local.cluster,
            let member = try? reader.member(), let to = try? reader.read(UInt32.self),
            to == self.local.member.node.rawValue, let number = try? reader.read(UInt64.self),
            let beat = try? Beat(&reader)
        else { return nil }
        guard let at = slots.firstIndex(where: { $0.node == member.node }) else {
            self.note(member, at: source)
            return nil
        }
        let challenges = reader.remaining > 0 ? try? BeatFreshness.Challenges(&reader) : nil
        let version = self.agreedVersion.load(ordering: .relaxed)
        let verdict = slots[at].freshness.withLock {
            $0.judge(beat.run, number: number, challenges, agreedVersion: version) { .random(in: 0 ... .max) }
        }
        switch verdict {
        case .stale: break
        case .unproved(let answer): return (at, answer)
        case .fresh:
            let arrival = Arrival(at: bootTime, beat: beat, source: Self.address(source))
            _ = slots[at].heard.withLockIfAvailable { heard in
                heard.removeAll { $0.beat.run == beat.run }
                heard.append(arrival)
                if heard.count > 2 { heard.removeFirst() }
            }
        }
        return nil
    }
}
