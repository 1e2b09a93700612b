/// How many acknowledged writes are lost.
package enum WriteLoss: Hashable, Sendable {
    /// They are counted. If a node died before it could say which writes it had answered, all of them count.
    case exactly(UInt64)
    case atMost(UInt64)
    /// Neither the number nor a bound will ever be known.
    case unknown

    /// No bound is known so far.
    package static let uncounted = WriteLoss.atMost(WriteLoss.unknown.bound)

    package var count: UInt64? { if case .exactly(let count) = self { count } else { nil } }

    package var bound: UInt64 {
        switch self {
        case .exactly(let count), .atMost(let count): count
        // Programs that read only the bound must not take it for a small loss.
        case .unknown: UInt64(UInt32.max)
        }
    }

    package var isNone: Bool { self == .exactly(0) }

    /// The one wording of its size.
    package var quantity: String {
        switch self {
        case .exactly(let count): "\(count)"
        case .atMost(let count): count < Self.unknown.bound ? "up to \(count)" : "not counted"
        case .unknown: "unknown"
        }
    }

    package var text: String { self.isNone ? "nothing lost" : "writes lost: \(self.quantity)" }

    package static func + (a: WriteLoss, b: WriteLoss) -> WriteLoss {
        guard a != .unknown, b != .unknown else { return .unknown }
        let sum = saturating(a.bound, b.bound)
        // The sum is exact only if both parts are. Otherwise a bound would be shown as a count.
        return a.count != nil && b.count != nil ? .exactly(sum) : .atMost(sum)
    }

    /// Narrows it. Only proof of a greater loss, as from a damaged copy, widens it: a loss is never denied.
    mutating func learn(_ news: WriteLoss) {
        switch (self, news) {
        case (.atMost(let known), .atMost(let bound)): self = .atMost(min(known, bound))
        case (.atMost, .exactly): self = news
        case (.exactly(let known), .exactly(let count)): self = .exactly(max(known, count))
        case (.exactly, .atMost), (.unknown, _), (_, .unknown): break
        }
    }
}
