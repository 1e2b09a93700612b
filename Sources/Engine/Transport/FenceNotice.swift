import Digests
import Formats
import Replication

/// A recovered node's answer to a call from the cluster that it has replaced: u8 11, the recovery, and a proof of the old
/// key. The proof covers the caller's hello, whose nonce is fresh, so no notice can be replayed.
enum FenceNotice {
    /// No `HandshakeRefusal` has it, and no hello begins with it.
    private static let tag: UInt8 = 11
    private static let label: UInt8 = 6

    /// Nil unless the caller has a disk of the old cluster.
    static func answer(to hello: Hello, _ bytes: [UInt8], by order: FenceOrder) -> [UInt8]? {
        guard order.members.contains(hello.member) else { return nil }
        // An older program exits on this one, at each of its starts.
        guard hello.highestVersion >= Feature.fences.version else {
            return Proof.proved(.removed, key: order.key, hello: bytes)
        }
        return Self.make(order.recovery, key: order.key, hello: bytes)
    }

    /// The recovery, if the bytes are a notice for this hello by a holder of one of the keys.
    static func recovery(in bytes: [UInt8], answering hello: [UInt8], keys: [[UInt8]]) -> Incarnation? {
        guard bytes.first == Self.tag else { return nil }
        let named = bytes.dropFirst().withUnsafeBytes { raw -> Incarnation? in
            var reader = ByteReader(raw)
            return try? reader.incarnation()
        }
        guard let named else { return nil }
        return keys.contains { areEqualInConstantTime(bytes, Self.make(named, key: $0, hello: hello)) } ? named : nil
    }

    private static func make(_ recovery: Incarnation, key: [UInt8], hello: [UInt8]) -> [UInt8] {
        var name: [UInt8] = []
        name.append(recovery)
        return [Self.tag] + name + Proof.make(Self.label, key: key, dialer: hello, acceptor: name)
    }
}
