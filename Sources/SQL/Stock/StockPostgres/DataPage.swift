import Glibc
import PostgresFailover

/// A page of a table or an index. The layout and the checksum are the same in all supported versions.
struct DataPage: Equatable {
    static let size = 8192
    static let perFile = (1 << 30) / Self.size
    private static let unused = [UInt8](repeating: 0, count: Self.size)
    /// The format's initial values for the 32 columns that are summed.
    private static let seeds: [UInt32] = [
        0x5b1f_36e9, 0xb852_5960, 0x02ab_50aa, 0x1de6_6d2a, 0x79ff_467a, 0x9bb9_f8a3, 0x217e_7cd2, 0x83e1_3d2c,
        0xf8d4_474f, 0xe39e_b970, 0x42c6_ae16, 0x9932_16fa, 0x7b09_3b5d, 0x98da_ff3c, 0xf718_902a, 0x0b1c_9cdb,
        0xe58f_764b, 0x1876_36bc, 0x5d7b_3bb1, 0xe73d_e7de, 0x92be_c979, 0xcca6_c0b2, 0x304a_0979, 0x85aa_43d4,
        0x7831_25bb, 0x6ca8_eaa2, 0xe407_eac6, 0x4b5c_fc3e, 0x9fbf_8c76, 0x15ca_20be, 0xf2ca_9fd3, 0x959b_d756,
    ]

    let bytes: [UInt8]
    /// Counted through all files of its table.
    let number: Int

    /// Whether it has damage that a base backup overlooks. That skips pages whose header claims that they are new or have just
    /// changed.
    ///
    /// - Parameter horizon: the checksum of a page with an earlier position is left to the base backup.
    func isCorrupt(horizon: LSN) -> Bool {
        guard self.bytes.count == Self.size else { return false }
        guard self.sizeAndVersion == Self.size | 4, !self.isNew else { return !self.isBlank }
        return self.position >= horizon && self.storedChecksum != self.checksum
    }

    var isBlank: Bool { self.bytes.count == Self.size && memcmp(self.bytes, Self.unused, Self.size) == 0 }
    /// Of its last change. It is in the first eight bytes.
    var position: LSN { LSN(self.field(UInt32.self, at: 0)) << 32 | LSN(self.field(UInt32.self, at: 4)) }
    private var storedChecksum: UInt16 { self.field(UInt16.self, at: 8) }
    private var isNew: Bool { self.field(UInt16.self, at: 14) == 0 }
    private var sizeAndVersion: Int { Int(self.field(UInt16.self, at: 18)) }

    /// Of the page without its stored checksum, followed by two rows of zeros.
    private var checksum: UInt16 {
        var sums = Self.seeds
        var input = self.bytes + Self.unused.prefix(2 * 4 * sums.count)
        (input[8], input[9]) = (0, 0)
        input.withUnsafeBytes { words in
            for word in 0..<words.count / 4 {
                let mixed = sums[word % 32] ^ words.loadUnaligned(fromByteOffset: 4 * word, as: UInt32.self)
                sums[word % 32] = (mixed &* 16_777_619) ^ (mixed >> 17)
            }
        }
        let folded: UInt32 = sums.reduce(UInt32(truncatingIfNeeded: self.number), ^)
        return UInt16(folded % 65535 + 1)
    }

    private func field<Number: BitwiseCopyable>(_: Number.Type, at offset: Int) -> Number {
        self.bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Number.self) }
    }
}
