import Replication

/// Rows of drawn number and size that the bank's transactions also insert, under `scaled-database`.
final class Attachments {
    static let table: String = "CREATE TABLE attachment(number, text)"

    private let sizes: DrawnSizes
    private var random: Random
    /// By the transaction's number.
    private var inserted: [Int: (rows: Int, bytes: Int)] = [:]
    /// Bytes of the largest transaction that `check` has found.
    private(set) var largest: Int = 0

    init?(_ world: World) {
        guard let sizes = DrawnSizes(world, maxWriteBytes: 12 << 20, maxTotalBytes: 32 << 20) else { return nil }
        (self.sizes, self.random) = (sizes, world.options.generator(of: "attachments"))
    }

    /// The statement, if one is due.
    func insert(for number: Int) -> String? {
        guard let bytes = self.sizes.nextWrite() else { return nil }
        let rows = self.random.magnitude(in: 1...min(bytes, 1000))
        self.inserted[number] = (rows, bytes / rows)
        return """
            WITH RECURSIVE row(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM row WHERE n < \(rows))
            INSERT INTO attachment SELECT \(number), printf('%.*c', \(bytes / rows), char(65 + \(number) % 26)) FROM row
            """
    }

    /// The table has exactly the rows of these transactions, in their order.
    func check(committed: [Int], by rows: (String) throws -> [Int]) throws {
        let kept = committed.compactMap { self.inserted[$0] }
        let lengths = try rows(
            """
            SELECT iif(text = printf('%.*c', length(text), char(65 + number % 26)), length(text), -1)
            FROM attachment ORDER BY rowid
            """)
        guard lengths == kept.flatMap({ repeatElement($0.bytes, count: $0.rows) }) else {
            throw Violation(.transactionsAreWhole, "the \(lengths.count) attachments differ from those committed")
        }
        self.largest = kept.map { $0.rows * $0.bytes }.max() ?? 0
    }
}
