import Database
import PostgresLanguage

/// Aggregates that SQLite lacks.
extension Functions {
    /// `pg_statistic(name, value, fraction, isDescending, isLong, key)`. The key compares values in their place.
    func addStatistics(_ connection: SQLiteConnection) throws {
        try connection.defineAggregate("pg_statistic") { rows in
            let rows = rows.filter { $0.count > 1 && $0[1] != .null }
            guard let first = rows.first else { return .null }
            let name = Self.text(first[0])
            switch name {
            case "bit_and", "bit_or", "bit_xor":
                let numbers = rows.map { if case .integer(let number) = $0[1] { number } else { Int64(0) } }
                return .integer(
                    numbers.dropFirst().reduce(numbers[0]) {
                        name == "bit_and" ? $0 & $1 : name == "bit_or" ? $0 | $1 : $0 ^ $1
                    })
            case "percentile_cont", "percentile_disc", "mode":
                guard first.count > 3 else { break }
                // Numbers that are texts have their own order.
                let isLong = first.count > 4 && Self.integer(first[4]) != 0
                let values = rows.map { row -> (key: SQLValue, value: SQLValue) in
                    (row.count > 5 ? row[5] : isLong ? .blob(DecimalKey.bytes(of: row[1].constant)) : row[1], row[1])
                }
                return try Self.place(name, values, first[2], isDescending: Self.integer(first[3]) != 0)
            default: return try Self.deviation(name, try rows.map { try Self.number($0[1]) })
            }
            throw FunctionError("42883", "the function has too few arguments")
        }
    }

    private static func number(_ value: SQLValue) throws -> Double {
        if value == .text("NaN") { return .nan }
        guard case .real(let number) = try value.constant.cast(to: .float8) else {
            throw FunctionError("22003", "a value is no number")
        }
        return number
    }

    private static func deviation(_ name: String, _ numbers: [Double]) throws -> SQLValue {
        // Youngs and Cramer's way copes with numbers that are large and close to each other, and rounds as PostgreSQL does.
        var sum = numbers.first ?? 0
        var squares = 0.0
        for (count, number) in zip((2...).lazy.map(Double.init), numbers.dropFirst()) {
            sum += number
            let difference = number * count - sum
            squares += difference * difference / (count * (count - 1))
        }
        if numbers.contains(where: { !$0.isFinite }) {
            return numbers.count > 1 || name.hasSuffix("_pop") ? .text("NaN") : .null
        }
        let count = numbers.count - (name.hasSuffix("_pop") ? 0 : 1)
        guard count > 0 else { return .null }
        let variance = squares / Double(count)
        return .real(name.hasPrefix("std") ? variance.squareRoot() : variance)
    }

    private static func place(
        _ name: String, _ values: [(key: SQLValue, value: SQLValue)], _ fraction: SQLValue, isDescending: Bool
    ) throws -> SQLValue {
        let order = values.sorted { isDescending ? self.precedes($1.key, $0.key) : self.precedes($0.key, $1.key) }
        let sorted = order.map(\.value)
        if name == "mode" {
            var (best, most, place) = (sorted[0], 0, 0)
            while place < sorted.count {
                let end = order[place...].firstIndex { $0.key != order[place].key } ?? sorted.count
                if end - place > most { (best, most) = (sorted[place], end - place) }
                place = end
            }
            return best
        }
        guard fraction != .null else { return .null }
        let part = try self.number(fraction)
        guard (0...1).contains(part) else {
            throw FunctionError("22003", "percentile value \(part) is not between 0 and 1")
        }
        if name == "percentile_disc" {
            return sorted[max(0, Int((part * Double(sorted.count)).rounded(.up)) - 1)]
        }
        let place = part * Double(sorted.count - 1)
        let low = try self.number(sorted[Int(place)])
        let high = try self.number(sorted[Int(place.rounded(.up))])
        return .real(low + (high - low) * (place - place.rounded(.down)))
    }
}
