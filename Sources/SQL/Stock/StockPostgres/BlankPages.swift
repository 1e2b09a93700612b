import PostgresFailover
import PostgresRelay
import SQLText

/// The pages of a standby that are all zeros. A table that grows has such pages, but so has a lost file that the replay has
/// created again. Only another copy can tell them apart.
struct BlankPages {
    private static let perQuery = 1000

    private var byFile: [String: [Int]] = [:]

    /// The maps of free space and of visibility may differ between copies.
    mutating func note(_ index: Int, in file: String) {
        if !file.utf8.contains(UInt8(ascii: "_")) { self.byFile[file, default: []].append(index) }
    }

    /// - Parameter horizon: before the pages were read, this copy had written all changes up to here.
    func areFilledAtPrimary(of space: PostgresSpace, before horizon: LSN) throws -> Bool {
        let record = space.record
        guard !self.byFile.isEmpty, record.primary != space.node.me else { return false }
        let primary = try AdminSession(space.connect(.direct, record))
        for (file, indices) in self.byFile {
            for start in stride(from: 0, to: indices.count, by: Self.perQuery) {
                let query = """
                    SELECT encode(pg_read_binary_file(\(literal(file)), page * \(DataPage.size), 8, true), 'hex')
                    FROM unnest(ARRAY\(Array(indices[start...].prefix(Self.perQuery)))) page
                    """
                let positions = try primary.rows(of: query).joined().compactMap(Self.position)
                // WAL begins with its second segment. A GiST index that is being built has lower positions.
                if positions.contains(where: { $0 >= CopyDirectory.segmentBytes && $0 < horizon }) { return true }
            }
        }
        return false
    }

    private static func position(_ hex: String) -> LSN? {
        guard let header = UInt64(hex, radix: 16) else { return nil }
        return DataPage(bytes: withUnsafeBytes(of: header.bigEndian) { Array($0) }, number: 0).position
    }
}
