import Pages
import SQLText

/// The numbers that a transaction, or its part after a savepoint, has taken from sequences.
struct SequenceDraws {
    private struct Draw {
        var furthest: Int64
        var step: Int64
        var count: Int64

        func isBeyond(_ number: Int64) -> Bool { self.step < 0 ? self.furthest < number : self.furthest > number }
    }

    /// Reserved ahead at least, so that few transactions wait for the log. A crash skips them.
    private static let numbersAhead: Int64 = 32
    private static let maxNumbersAhead: Int64 = 4096

    private var draws: [SequenceCounter: Draw] = [:]

    var isEmpty: Bool { self.draws.isEmpty }
    var furthest: [SequenceCounter: Int64] { self.draws.mapValues(\.furthest) }

    mutating func add(_ number: Int64, step: Int64, of counter: SequenceCounter) {
        self.add(Draw(furthest: number, step: step, count: 1), of: counter)
    }

    mutating func add(_ later: SequenceDraws) { for (counter, draw) in later.draws { self.add(draw, of: counter) } }

    private mutating func add(_ draw: Draw, of counter: SequenceCounter) {
        var draw = draw
        if let known = self.draws[counter] {
            if !draw.isBeyond(known.furthest) { draw.furthest = known.furthest }
            draw.count += known.count
        }
        self.draws[counter] = draw
    }

    /// Limits that cover these numbers too; nil if the given ones do.
    func extending(_ limits: [SequenceCounter: Int64]) -> [SequenceCounter: Int64]? {
        let uncovered = self.draws.filter { limits[$0.key].map($0.value.isBeyond) ?? true }
        guard !uncovered.isEmpty else { return nil }
        let extended = uncovered.mapValues { draw in
            let ahead = min(max(Self.numbersAhead, draw.count), Self.maxNumbersAhead)
            return Int64(exactly: Int128(draw.furthest) + Int128(draw.step) * Int128(ahead)) ?? draw.furthest
        }
        return limits.merging(extended) { $1 }
    }
}

extension SQLiteConnection {
    /// Makes sequences continue after these numbers. Leaves out those that are further already, or no longer exist.
    /// - Returns: whether any has moved.
    @discardableResult
    func skip(_ numbers: [SequenceCounter: Int64]) throws -> Bool {
        var hasMoved = false
        for (counter, number) in numbers.sorted(by: { $0.key.table < $1.key.table }) {
            let columns = try self.columns(of: counter.table).map(\.name)
            let exists =
                counter.isKey
                ? try !columns.isEmpty && !self.columns(of: "sqlite_sequence").isEmpty
                : columns.starts(with: ["last_value", "log_cnt", "is_called", "start_value", "increment_by"])
            for text in exists ? Self.statements(skipping: number, of: counter) : [] {
                try self.run(text)
                hasMoved = hasMoved || self.changes > 0
            }
        }
        return hasMoved
    }

    private static func statements(skipping number: Int64, of counter: SequenceCounter) -> [String] {
        let name = literal(counter.table)
        guard !counter.isKey else {
            return [
                "UPDATE main.sqlite_sequence SET seq = \(number) WHERE name = \(name) AND seq < \(number)",
                """
                INSERT INTO main.sqlite_sequence SELECT \(name), \(number) \
                WHERE \(name) NOT IN (SELECT name FROM main.sqlite_sequence)
                """,
            ]
        }
        let last = "max(min_value, min(max_value, \(number)))"
        return [
            """
            UPDATE main.\(quoted(counter.table)) SET last_value = \(last), is_called = 1 WHERE \
            iif(last_value = \(last), NOT is_called, (last_value < \(last)) = (increment_by > 0))
            """
        ]
    }
}
