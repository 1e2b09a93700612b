import Archiving
import Testing

@Suite struct PromotionTests {
    /// Each listing finds the next of these numbers.
    private func steps(listing numbers: [UInt64]) -> [Promotion.Step] {
        var promotion = Promotion()
        var numbers = numbers[...]
        var steps: [Promotion.Step] = []
        while true {
            steps.append(promotion.step)
            switch promotion.step {
            case .list:
                guard let latest = numbers.popFirst() else { return steps }
                promotion.listed(latest: latest)
            case .watch, .storeMarker: promotion.done()
            case .refuse, .recover: return steps
            }
        }
    }

    @Test func noMarkerIsStoredWhileBatchesArrive() {
        #expect(self.steps(listing: [7, 8]) == [.list, .watch, .list, .refuse])
    }

    @Test func aBatchThatRacesWithTheMarkerIsRecovered() {
        #expect(self.steps(listing: [7, 7, 8]) == [.list, .watch, .list, .storeMarker, .list, .recover(through: 8)])
    }
}
