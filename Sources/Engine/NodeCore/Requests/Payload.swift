import Catalog
import Formats
import Replication

/// Reads little-endian fields from bytes that may end anywhere; nil past the end.
package struct ByteCursor {
    private let base: UnsafeRawBufferPointer
    package private(set) var offset = 0

    package init(_ base: UnsafeRawBufferPointer) { self.base = base }

    package var isAtEnd: Bool { self.offset == self.base.count }

    /// What is not yet read.
    package var rest: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: self.base[self.offset...]) }

    package mutating func u16() -> UInt16? { self.load(UInt16.self) }
    package mutating func u32() -> UInt32? { self.load(UInt32.self) }
    package mutating func u64() -> UInt64? { self.load(UInt64.self) }

    package mutating func bytes(_ count: Int) -> UnsafeRawBufferPointer? {
        // The count may come from outside, so it is compared without an addition that could overflow.
        guard count >= 0, count <= self.base.count - self.offset else { return nil }
        defer { self.offset += count }
        return UnsafeRawBufferPointer(rebasing: self.base[self.offset..<self.offset + count])
    }

    private mutating func load<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type) -> T? {
        guard self.base.count - self.offset >= MemoryLayout<T>.size else { return nil }
        defer { self.offset += MemoryLayout<T>.size }
        return T(littleEndian: self.base.loadUnaligned(fromByteOffset: self.offset, as: T.self))
    }
}

/// Payload of a `.commands` entry: blocks of origin runs, one after the other.
///
/// A block is `u32 origin, u64 run, u64 first sequence, u64 lowest unanswered, u32 count, u32 bytes`, then `count` times
/// `u32 length, command`. Little-endian. A command that its origin gave up (`OriginStream`) has the length 0xffffffff
/// and no bytes. The length 0 would not do, because an empty command is valid.
///
/// The first block is preceded by `u32 0, u64 limit`, which cannot be mistaken for a block because no node has the
/// number 0. The commands may not grow the state's contents beyond `limit` bytes. The leader chooses the limit, so that
/// all replicas refuse the same commands. Once all nodes know entry versions (`NodeCore+Versions`), `u32 0, u16
/// version` follows, which decides what the commands do to the state.
enum CommandsPayload {
    static let blockHeaderBytes = 36

    static func begin(limit: Int, version: UInt16, in out: inout [UInt8]) {
        out.appendFields {
            $0.put(UInt32(0))
            $0.put(UInt64(limit))
            // An older program would take the version for the beginning of a block.
            guard version >= Feature.entryVersions.version else { return }
            $0.put(UInt32(0))
            $0.put(version)
        }
    }

    /// Reads the limit and the version that precede the first block. Older entries lack them, and get defaults.
    static func head(_ cursor: inout ByteCursor) -> (limit: Int, version: UInt16) {
        // The fields are read ahead on a copy, so that the cursor stays at the first block if they are absent.
        var ahead = cursor
        guard ahead.u32() == 0, let limit = ahead.u64() else { return (.max, CatalogMachine.firstVersion) }
        cursor = ahead
        guard ahead.u32() == 0, let version = ahead.u16() else {
            return (Int(clamping: limit), CatalogMachine.firstVersion)
        }
        cursor = ahead
        return (Int(clamping: limit), version)
    }

    /// The version of the last `.commands` entry after `index`, if there is one.
    static func lastVersion(in log: Log, after index: LogIndex) -> UInt16? {
        // A hole has no payload to read.
        for at in stride(from: log.lastIndex, to: max(index, log.baseIndex), by: -1) where log.hole(at: at) == nil {
            let entry = log.entry(at: at)
            guard entry.kind == .commands else { continue }
            return entry.payload.withUnsafeBytes { bytes in
                var cursor = ByteCursor(bytes)
                return Self.head(&cursor).version
            }
        }
        return nil
    }

    static func append(_ block: OriginBlock, to out: inout [UInt8]) {
        out.appendFields {
            $0.put(block.origin.rawValue)
            $0.put(block.run)
            $0.put(block.firstSequence)
            $0.put(block.lowestUnanswered)
            $0.put(block.count)
            $0.put(UInt32(block.commands.count))
        }
        out.append(contentsOf: block.commands)
    }

    struct Block {
        var origin: NodeID
        var run: Run
        var firstSequence: UInt64
        var lowestUnanswered: UInt64
        var count: UInt32
        var commands: UnsafeRawBufferPointer

        /// The sequence after its last command.
        var end: UInt64 { self.firstSequence + UInt64(self.count) }
    }

    static func next(_ cursor: inout ByteCursor) -> Block? {
        guard let origin = cursor.u32(), let run = cursor.u64(), let first = cursor.u64(), let lowest = cursor.u64(),
            let count = cursor.u32(), let length = cursor.u32(), let commands = cursor.bytes(Int(length))
        else { return nil }
        return Block(
            origin: NodeID(origin), run: run, firstSequence: first, lowestUnanswered: lowest, count: count,
            commands: commands)
    }

    static let voidLength = UInt32.max

    /// The next command of a block; a void one has no base address.
    static func nextCommand(_ cursor: inout ByteCursor) -> UnsafeRawBufferPointer? {
        guard let length = cursor.u32() else { return nil }
        return length == Self.voidLength ? UnsafeRawBufferPointer(start: nil, count: 0) : cursor.bytes(Int(length))
    }
}

/// Payload of a `.session` entry: `u32 node, u64 run`.
enum SessionPayload {
    static func encode(_ node: NodeID, _ run: Run) -> [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: node.rawValue)
        out.append(littleEndian: run)
        return out
    }

    static func decode(_ payload: [UInt8]) -> (NodeID, Run)? {
        payload.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            guard let node = cursor.u32(), let run = cursor.u64(), cursor.isAtEnd else { return nil }
            return (NodeID(node), run)
        }
    }
}
