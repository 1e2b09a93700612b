import Glibc

/// Functions whose results have no end. They are rounded where PostgreSQL rounds them.
extension LongDecimal {
    private static let maxScale = 1000

    private var approximation: Double { Double(self.text) ?? 0 }

    private static func scale(_ digits: Int, _ values: Self...) -> Int {
        min(self.maxScale, max(0, digits, values.map(\.scale).max() ?? 0))
    }

    /// Nil: it would have more digits than PostgreSQL has.
    package var exponential: Self? {
        let weight = self.approximation * 0.434294481903252
        guard abs(weight) < 5000 else { return weight < 0 ? Self.zero.rounded(to: Self.maxScale) : nil }
        return self.exponential(scale: Self.scale(16 - Int(weight), self))
    }

    private func exponential(scale: Int) -> Self {
        let weight = max(0, Int(self.approximation * 0.4343) + 1)
        // Halved until the series ends soon; then as often squared, which doubles each error. Both take about as many steps: the
        // square root of the digits.
        var (halvings, size) = (0, abs(self.approximation))
        let small = exp2(-max(7, Double(scale + weight).squareRoot()))
        while size > small { (size, halvings) = (size / 2, halvings + 1) }
        let digits = scale + weight + halvings / 3 + 12
        let divisor = (0..<halvings).reduce(Self.one) { product, _ in product + product }
        let part = self.divided(by: divisor, scale: digits)
        var (sum, term, count) = (Self.one + part, part, Int64(2))
        while !term.isZero {
            term = (term * part).divided(by: LongDecimal(count), scale: digits)
            sum = sum + term
            count += 1
        }
        for _ in 0..<halvings { sum = (sum * sum).rounded(to: digits) }
        return sum.rounded(to: scale)
    }

    /// Where the first digit of its logarithm stands, 0 before the point.
    private var logarithmWeight: Int {
        let difference = (self - .one).magnitude
        if difference < LongDecimal("0.1")! { return difference.isZero ? 0 : difference.weight }
        let logarithm = abs(self.weightedLogarithm)
        return logarithm == 0 ? 0 : Int(log10(logarithm))
    }

    /// Where the first digit stands.
    private var weight: Int {
        let digits = self.magnitude.text.filter { $0 != "." }
        let leading = digits.prefix { $0 == "0" }.count
        return digits.count - self.scale - leading - 1
    }

    /// Of a number that a double may not hold.
    private var weightedLogarithm: Double {
        let digits = self.magnitude.text.filter { $0 != "." }.drop { $0 == "0" }.prefix(17)
        return Glibc.log(Double(digits) ?? 1) + Double(self.weight - digits.count + 1) * 2.302585092994046
    }

    /// Of what is greater than zero.
    package var naturalLogarithm: Self { self.naturalLogarithm(scale: Self.scale(16 - self.logarithmWeight, self)) }

    private func naturalLogarithm(scale: Int) -> Self {
        let digits = scale + 10
        let weight = self.weight
        guard abs(weight) < 20 else {
            // Each step takes as long as the number has digits before the point: ln(m * 10^n) = ln m + n * ln 10.
            let mantissa = self.shifted(by: -weight).rounded(to: digits)
            let ten = LongDecimal(Int64(10)).naturalLogarithm(scale: digits)
            return (mantissa.naturalLogarithm(scale: digits) + LongDecimal(Int64(weight)) * ten).rounded(to: scale)
        }
        // Each step of Halley's triples the digits that are right, so it is made with no more.
        var (result, known) = (LongDecimal(self.weightedLogarithm) ?? .zero, 12)
        while true {
            let places = min(digits, known * 3 + 10)
            let power = result.exponential(scale: places + max(0, -weight) + 5)
            let step = (self - power).divided(by: self + power, scale: places)
            result = (result + step + step).rounded(to: places)
            known *= 3
            guard known < digits + 5 else { return result.rounded(to: scale) }
        }
    }

    /// Both are greater than zero, and the base is not 1.
    package func logarithm(base: Self) -> Self {
        let weight = self.logarithmWeight - base.logarithmWeight
        let scale = Self.scale(16 - weight, self, base)
        let digits = scale + 20
        return self.naturalLogarithm(scale: digits).divided(by: base.naturalLogarithm(scale: digits), scale: scale)
    }

    /// Of what is greater than zero. Nil: there would be too many digits.
    package func power(_ exponent: Self) -> Self? {
        let weight = self.weightedLogarithm * exponent.approximation * 0.434294481903252
        guard abs(weight) < 5000 else { return weight < 0 ? Self.zero.rounded(to: Self.maxScale) : nil }
        let scale = Self.scale(16 - Int(weight), self, exponent)
        let digits = scale + max(0, Int(weight)) + max(0, exponent.weight) + 12
        return (self.naturalLogarithm(scale: digits) * exponent).exponential(scale: scale)
    }
}
