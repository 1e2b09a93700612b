/// Places on the earth as Redis's GEO commands have them: longitude and latitude as one number of 52 bits, in turn a bit of each,
/// so that places near each other mostly have numbers near each other.
///
/// All of it gives the same bits on every machine: what is stored may depend on it, and two machines' `libm` differ in the last
/// digits.
struct Place {
    var longitude: Double
    var latitude: Double

    static let longitudes = -180.0...180.0
    static let latitudes = -85.05112878...85.05112878
    /// Bits of each half.
    static let steps = 26

    var isOnMap: Bool { Self.longitudes.contains(self.longitude) && Self.latitudes.contains(self.latitude) }

    init(longitude: Double, latitude: Double) {
        self.longitude = longitude
        self.latitude = latitude
    }

    /// The middle of the cell that a score names.
    init(score: Double) {
        let bits = Int64(exactly: score.rounded(.towardZero)).map { UInt64(bitPattern: $0) } ?? 1 << 63
        let cell = Cell(bits: bits, steps: Self.steps)
        func middle(_ range: ClosedRange<Double>, _ all: ClosedRange<Double>) -> Double {
            min(all.upperBound, max(all.lowerBound, (range.lowerBound + range.upperBound) / 2))
        }
        self.longitude = middle(cell.longitudes, Self.longitudes)
        self.latitude = middle(cell.latitudes, Self.latitudes)
    }

    func cell(
        steps: Int, _ longitudes: ClosedRange<Double> = Self.longitudes,
        _ latitudes: ClosedRange<Double> = Self.latitudes
    ) -> Cell {
        func part(_ value: Double, _ range: ClosedRange<Double>) -> UInt32 {
            let share = (value - range.lowerBound) / (range.upperBound - range.lowerBound)
            return UInt32(min(max(0, share * Double(1 << steps)), Double(UInt32.max)))
        }
        let latitude = Self.spread(part(self.latitude, latitudes))
        return Cell(bits: latitude | Self.spread(part(self.longitude, longitudes)) << 1, steps: steps)
    }

    /// A number's bits, with a zero between each two.
    private static func spread(_ number: UInt32) -> UInt64 {
        var bits = UInt64(number)
        bits = (bits | bits << 16) & 0x0000_ffff_0000_ffff
        bits = (bits | bits << 8) & 0x00ff_00ff_00ff_00ff
        bits = (bits | bits << 4) & 0x0f0f_0f0f_0f0f_0f0f
        bits = (bits | bits << 2) & 0x3333_3333_3333_3333
        return (bits | bits << 1) & 0x5555_5555_5555_5555
    }

    // MARK: Distances

    static let earthRadius = 6_372_797.560856
    private static let degree = Double.pi / 180

    static func degrees(ofMetres metres: Double) -> Double { metres / self.earthRadius / self.degree }

    static func cosine(ofDegrees degrees: Double) -> Double { Trigonometry.cosine(degrees * self.degree) }

    private func northward(to other: Place) -> Double {
        Self.earthRadius * abs(other.latitude * Self.degree - self.latitude * Self.degree)
    }

    /// In metres, on a sphere (the haversine formula).
    func distance(to other: Place) -> Double {
        let across = Trigonometry.sine((other.longitude * Self.degree - self.longitude * Self.degree) / 2)
        if across == 0 { return self.northward(to: other) }
        let (from, to) = (self.latitude * Self.degree, other.latitude * Self.degree)
        let along = Trigonometry.sine((to - from) / 2)
        let part = along * along + Trigonometry.cosine(from) * Trigonometry.cosine(to) * across * across
        return 2 * Self.earthRadius * Trigonometry.arcSine(part.squareRoot())
    }

    /// Whether another place is in a box around this one.
    func hasInBox(_ other: Place, width: Double, height: Double) -> Bool {
        guard !(self.northward(to: other) > height / 2) else { return false }
        return !(Place(longitude: self.longitude, latitude: other.latitude).distance(to: other) > width / 2)
    }
}

/// A part of the map: all numbers that begin with these bits, two for each step.
struct Cell: Equatable {
    var bits: UInt64
    var steps: Int

    private static let even: UInt64 = 0x5555_5555_5555_5555

    private static func gather(_ bits: UInt64) -> UInt32 {
        var bits = bits & self.even
        bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
        bits = (bits | bits >> 2) & 0x0f0f_0f0f_0f0f_0f0f
        bits = (bits | bits >> 4) & 0x00ff_00ff_00ff_00ff
        bits = (bits | bits >> 8) & 0x0000_ffff_0000_ffff
        return UInt32(truncatingIfNeeded: bits | bits >> 16)
    }

    private func range(_ part: UInt32, of all: ClosedRange<Double>) -> ClosedRange<Double> {
        let scale = all.upperBound - all.lowerBound
        let whole = Double(1 << self.steps)
        let first = all.lowerBound + Double(part) / whole * scale
        return first...max(first, all.lowerBound + (Double(part) + 1) / whole * scale)
    }

    var latitudes: ClosedRange<Double> { self.range(Self.gather(self.bits), of: Place.latitudes) }
    var longitudes: ClosedRange<Double> { self.range(Self.gather(self.bits >> 1), of: Place.longitudes) }

    /// The one beside it; beyond the map's end the first on its other side.
    func neighbour(east: Int, north: Int) -> Cell {
        let all = UInt64.max >> UInt64(64 - 2 * self.steps)
        func moved(_ mask: UInt64, _ way: Int) -> UInt64 {
            let own = self.bits & mask
            // With the other half's bits set a carry goes through them, with none a borrow does.
            if way > 0 { return ((own | ~mask & all) &+ 1) & mask & all }
            if way < 0 { return (own &- 1) & mask & all }
            return own
        }
        return Cell(bits: moved(~Self.even, east) | moved(Self.even, north), steps: self.steps)
    }

    /// Scores of the places in it.
    var scores: Range<Double> {
        let shift = UInt64(2 * (Place.steps - self.steps))
        return Double(self.bits << shift)..<Double((self.bits + 1) << shift)
    }
}

/// After Sun's fdlibm: errors are below one unit in the last place.
enum Trigonometry {
    private static func polynomial(_ x: Double, _ factors: [Double]) -> Double {
        factors.reversed().reduce(0) { $0 * x + $1 }
    }

    private static let sineFactors = [
        -1.66666666666666324348e-01, 8.33333333332248946124e-03, -1.98412698298579493134e-04,
        2.75573137070700676789e-06,
        -2.50507602534068634195e-08, 1.58969099521155010221e-10,
    ]
    private static let cosineFactors = [
        4.16666666666666019037e-02, -1.38888888888741095749e-03, 2.48015872894767294178e-05,
        -2.75573143513906633035e-07,
        2.08757232129817482790e-09, -1.13596475577881948265e-11,
    ]

    /// Of up to a quarter of pi.
    private static func smallSine(_ x: Double) -> Double { x + x * x * x * self.polynomial(x * x, self.sineFactors) }

    private static func smallCosine(_ x: Double) -> Double {
        let square = x * x
        let half = 0.5 * square
        let first = 1 - half
        return first + (((1 - first) - half) + square * square * self.polynomial(square, self.cosineFactors))
    }

    /// Which quarter turn, and what is left of it: pi/2 in two parts, of which the first has 33 bits.
    private static func reduced(_ x: Double) -> (quarter: Int, rest: Double)? {
        guard abs(x) < 1e6 else { return nil }
        let turns = (x * 6.36619772367581382433e-01).rounded()
        let rest = (x - turns * 1.57079632673412561417e+00) - turns * 6.07710050650619224932e-11
        return (Int(turns) & 3, rest)
    }

    static func sine(_ x: Double) -> Double {
        guard let (quarter, rest) = self.reduced(x) else { return .nan }
        let value = quarter & 1 == 0 ? self.smallSine(rest) : self.smallCosine(rest)
        return quarter & 2 == 0 ? value : -value
    }

    static func cosine(_ x: Double) -> Double {
        guard let (quarter, rest) = self.reduced(x) else { return .nan }
        let value = quarter & 1 == 0 ? self.smallCosine(rest) : self.smallSine(rest)
        return quarter == 1 || quarter == 2 ? -value : value
    }

    private static let upper = [
        1.66666666666666657415e-01, -3.25565818622400915405e-01, 2.01212532134862925881e-01,
        -4.00555345006794114027e-02,
        7.91534994289814532176e-04, 3.47933107596021167570e-05,
    ]
    private static let lower = [
        1, -2.40339491173441421878e+00, 2.02094576023350569471e+00, -6.88283971605453293030e-01,
        7.70381505559019352791e-02,
    ]

    /// Of 0 to 1; what is more, by a rounding, counts as 1.
    static func arcSine(_ x: Double) -> Double {
        func part(_ square: Double) -> Double {
            square * self.polynomial(square, self.upper) / self.polynomial(square, self.lower)
        }
        guard x < 1 else { return x.isNaN ? x : Double.pi / 2 }
        if x < 0.5 { return x + x * part(x * x) }
        let rest = (1 - x) / 2
        let root = rest.squareRoot()
        return Double.pi / 2 - 2 * (root + root * part(rest))
    }
}
