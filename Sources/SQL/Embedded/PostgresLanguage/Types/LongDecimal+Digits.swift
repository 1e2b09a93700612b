extension LongDecimal {
    /// A whole number without a sign. Up to 38 digits are one machine number, longer ones are groups of nine.
    struct Digits: Sendable {
        private var small: UInt128
        /// The lowest group first, the highest not zero. Empty: `small` holds it.
        private var large: [UInt32]

        private static let base: UInt64 = 1_000_000_000
        private static let powers: [UInt128] = (0...38).map { (0..<$0).reduce(1) { power, _ in power * 10 } }

        init(_ value: UInt128) { (self.small, self.large) = (value, []) }

        private init(groups: [UInt32]) {
            var groups = groups
            while groups.last == 0 { groups.removeLast() }
            let isSmall = groups.count <= 4
            self.small = isSmall ? groups.reversed().reduce(0) { $0 * UInt128(Self.base) + UInt128($1) } : 0
            self.large = isSmall ? [] : groups
        }

        init(text: [UInt8]) {
            var groups: [UInt32] = []
            var end = text.count
            while end > 0 {
                groups.append(text[max(0, end - 9)..<end].reduce(0) { $0 * 10 + UInt32($1 - 48) })
                end -= 9
            }
            self.init(groups: groups)
        }

        var isZero: Bool { self.large.isEmpty && self.small == 0 }

        private var groups: [UInt32] {
            guard self.large.isEmpty else { return self.large }
            var (groups, rest) = ([UInt32](), self.small)
            while rest > 0 {
                let (quotient, group) = rest.quotientAndRemainder(dividingBy: UInt128(Self.base))
                groups.append(UInt32(group))
                rest = quotient
            }
            return groups
        }

        var text: String {
            guard !self.large.isEmpty else { return "\(self.small)" }
            return "\(self.large.last!)"
                + self.large.dropLast().reversed().map { group in
                    let digits = "\(group)"
                    return String(repeating: "0", count: 9 - digits.utf8.count) + digits
                }.joined()
        }

        static func < (one: Self, other: Self) -> Bool {
            if one.large.isEmpty, other.large.isEmpty { return one.small < other.small }
            let (left, right) = (one.groups, other.groups)
            guard left.count == right.count else { return left.count < right.count }
            return left.reversed().lexicographicallyPrecedes(right.reversed())
        }

        static func + (one: Self, other: Self) -> Self {
            if one.large.isEmpty, other.large.isEmpty {
                let (sum, overflow) = one.small.addingReportingOverflow(other.small)
                if !overflow { return Self(sum) }
            }
            let (left, right) = (one.groups, other.groups)
            var (groups, carry) = ([UInt32](), UInt64(0))
            for index in 0..<max(left.count, right.count) {
                let sum =
                    carry + (index < left.count ? UInt64(left[index]) : 0)
                    + (index < right.count ? UInt64(right[index]) : 0)
                groups.append(UInt32(sum % self.base))
                carry = sum / self.base
            }
            return Self(groups: groups + [UInt32(carry)])
        }

        /// The second is not greater.
        static func - (one: Self, other: Self) -> Self {
            if one.large.isEmpty, other.large.isEmpty { return Self(one.small - other.small) }
            let (left, right) = (one.groups, other.groups)
            var (groups, borrow) = ([UInt32](), UInt64(0))
            for index in left.indices {
                let taken = borrow + (index < right.count ? UInt64(right[index]) : 0)
                borrow = UInt64(left[index]) < taken ? 1 : 0
                groups.append(UInt32(UInt64(left[index]) + borrow * self.base - taken))
            }
            return Self(groups: groups)
        }

        static func * (one: Self, other: Self) -> Self {
            if one.large.isEmpty, other.large.isEmpty {
                let (product, overflow) = one.small.multipliedReportingOverflow(by: other.small)
                if !overflow { return Self(product) }
            }
            let (left, right) = (one.groups, other.groups)
            var groups = [UInt32](repeating: 0, count: left.count + right.count)
            for (index, factor) in left.enumerated() {
                var carry: UInt64 = 0
                for (place, digit) in right.enumerated() {
                    let sum = UInt64(factor) * UInt64(digit) + UInt64(groups[index + place]) + carry
                    groups[index + place] = UInt32(sum % self.base)
                    carry = sum / self.base
                }
                groups[index + right.count] = UInt32(carry)
            }
            return Self(groups: groups)
        }

        func multiplied(byPowerOfTen exponent: Int) -> Self {
            guard exponent > 0, !self.isZero else { return self }
            if self.large.isEmpty, exponent <= 38 {
                let (product, overflow) = self.small.multipliedReportingOverflow(by: Self.powers[exponent])
                if !overflow { return Self(product) }
            }
            let groups = [UInt32](repeating: 0, count: exponent / 9) + self.groups
            return Self(groups: groups) * Self(Self.powers[exponent % 9])
        }

        /// The divisor is not zero.
        func divided(by divisor: Self) -> (quotient: Self, rest: Self) {
            if self.large.isEmpty, divisor.large.isEmpty {
                let (quotient, rest) = self.small.quotientAndRemainder(dividingBy: divisor.small)
                return (Self(quotient), Self(rest))
            }
            guard !(self < divisor) else { return (Self(0), self) }
            let bottom = divisor.groups
            guard bottom.count > 1 else {
                var (groups, rest) = (self.groups, UInt64(0))
                for index in groups.indices.reversed() {
                    let value = rest * Self.base + UInt64(groups[index])
                    groups[index] = UInt32(value / UInt64(bottom[0]))
                    rest = value % UInt64(bottom[0])
                }
                return (Self(groups: groups), Self(UInt128(rest)))
            }
            // Knuth's algorithm D: both grow by a factor that makes the divisor's first group large, so that what the first
            // groups tell of each digit is at most two too much.
            let factor = Self.base / (UInt64(bottom.last!) + 1)
            let scaled = (divisor * Self(UInt128(factor))).groups
            var rest = (self * Self(UInt128(factor))).groups
            while rest.count <= self.groups.count { rest.append(0) }
            let count = scaled.count
            var quotient = [UInt32](repeating: 0, count: rest.count - count)
            for place in quotient.indices.reversed() {
                let top = UInt64(rest[place + count]) * Self.base + UInt64(rest[place + count - 1])
                var digit = top / UInt64(scaled[count - 1])
                var left = top % UInt64(scaled[count - 1])
                while digit >= Self.base
                    || digit * UInt64(scaled[count - 2]) > left * Self.base + UInt64(rest[place + count - 2])
                {
                    digit -= 1
                    left += UInt64(scaled[count - 1])
                    if left >= Self.base { break }
                }
                var (borrow, carry) = (Int64(0), UInt64(0))
                for index in 0..<count {
                    let product = digit * UInt64(scaled[index]) + carry
                    carry = product / Self.base
                    let difference = Int64(rest[place + index]) - Int64(product % Self.base) - borrow
                    borrow = difference < 0 ? 1 : 0
                    rest[place + index] = UInt32(difference + borrow * Int64(Self.base))
                }
                let last = Int64(rest[place + count]) - Int64(carry) - borrow
                rest[place + count] = UInt32(last < 0 ? last + Int64(Self.base) : last)
                if last < 0 {
                    // One too much: it is given back.
                    digit -= 1
                    var carry: UInt64 = 0
                    for index in 0..<count {
                        let sum = UInt64(rest[place + index]) + UInt64(scaled[index]) + carry
                        rest[place + index] = UInt32(sum % Self.base)
                        carry = sum / Self.base
                    }
                    rest[place + count] = UInt32((UInt64(rest[place + count]) + carry) % Self.base)
                }
                quotient[place] = UInt32(digit)
            }
            return (Self(groups: quotient), Self(groups: rest).divided(by: Self(UInt128(factor))).quotient)
        }

        /// The whole part of it.
        var squareRoot: Self {
            guard !self.isZero else { return self }
            // Newton's way down from a power of ten above it.
            var root = Self(1).multiplied(byPowerOfTen: self.text.utf8.count / 2 + 1)
            while true {
                let next = (root + self.divided(by: root).quotient).divided(by: Self(2)).quotient
                guard next < root else { return root }
                root = next
            }
        }
    }
}
