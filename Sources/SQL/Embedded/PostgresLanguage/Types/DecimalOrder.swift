/// The order of decimals that are texts: 1.50 is 1.5, and 9 is less than 10.
///
/// SQLite's own shell knows an order of this name, so that it reads exported databases.
package enum DecimalOrder {
    package static let name = "decimal"

    /// Less than 0 where the first comes before the second, 0 where they are the same number.
    package static func compare(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer) -> Int {
        guard let left = Digits(one), let right = Digits(other) else { return self.compareOthers(one, other) }
        guard left.isNegative == right.isNegative else { return left.isNegative ? -1 : 1 }
        let result = left.compare(right)
        return left.isNegative ? -result : result
    }

    /// Digits with a sign and a point, noughts in front and at the end left out.
    private struct Digits {
        private let whole: Slice<UnsafeRawBufferPointer>
        private let fraction: Slice<UnsafeRawBufferPointer>
        let isNegative: Bool

        /// Nil: it has an exponent, or is no number.
        init?(_ text: UnsafeRawBufferPointer) {
            var start = text.startIndex
            let isSigned = text.first == 45
            if isSigned { start += 1 }
            var point = text.endIndex
            for place in start..<text.endIndex where !(48...57).contains(text[place]) {
                guard text[place] == 46, point == text.endIndex else { return nil }
                point = place
            }
            guard text.endIndex > start, text.endIndex - start > (point == text.endIndex ? 0 : 1) else { return nil }
            while start < point, text[start] == 48 { start += 1 }
            self.whole = text[start..<point]
            var (first, end) = (min(point + 1, text.endIndex), text.endIndex)
            while end > first, text[end - 1] == 48 { end -= 1 }
            self.fraction = text[first..<end]
            self.isNegative = isSigned && !(self.whole.isEmpty && self.fraction.isEmpty)
        }

        func compare(_ other: Self) -> Int {
            guard self.whole.count == other.whole.count else { return self.whole.count < other.whole.count ? -1 : 1 }
            for (one, two) in zip(self.whole, other.whole) where one != two { return one < two ? -1 : 1 }
            for (one, two) in zip(self.fraction, other.fraction) where one != two { return one < two ? -1 : 1 }
            return self.fraction.count - other.fraction.count
        }
    }

    /// With an exponent, infinite, or NaN, which is the greatest of all numbers. What is none, which only SQLite's own language puts
    /// into a column, comes last.
    private static func compareOthers(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer) -> Int {
        func key(_ text: UnsafeRawBufferPointer) -> [UInt8] {
            let text = String(decoding: text, as: UTF8.self)
            if text == "NaN" { return [255, 0] }
            let key = DecimalKey.bytes(of: .text(text))
            return key == [255] ? [255, 1] + text.utf8 : key
        }
        let (left, right) = (key(one), key(other))
        return left == right ? 0 : left.lexicographicallyPrecedes(right) ? -1 : 1
    }
}
