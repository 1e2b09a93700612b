import Formats
import Replication
import Testing

struct LandmarksTests {
    private func landmark(_ index: LogIndex, _ term: Term, hash: UInt64 = 0) -> Landmark {
        Landmark(index: index, term: term, hash: Hash128(low: hash, high: index))
    }

    private func landmarks(_ entries: [(LogIndex, Term)]) -> Landmarks {
        var landmarks = Landmarks()
        for (index, term) in entries { landmarks.add(self.landmark(index, term)) }
        return landmarks
    }

    @Test func onlyWhatNoLogCanHoldIsAContradiction() {
        let own = self.landmarks([(5, 2), (9, 2), (10, 4), (20, 4)])
        let possible = [self.landmark(1, 1), self.landmark(7, 2), self.landmark(10, 4), self.landmark(99, 7)]
        let impossible = [
            self.landmark(7, 3), self.landmark(15, 3), self.landmark(15, 5), self.landmark(9, 2, hash: 1),
        ]
        #expect(possible.filter(own.contradict) == [])
        #expect(impossible.filter(own.contradict) == impossible)
        #expect(!own.contradict(self.landmark(1, .first(ofEra: 1))))
    }

    @Test func theEndsOfTheLatestTermsOfOneEraAreKept() {
        #expect(self.landmarks([(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 2)]).all.map(\.index) == [1, 2, 3, 5, 6])
        #expect(self.landmarks([(8, 1), (9, 2), (3, .first(ofEra: 1))]).all.map(\.index) == [3])
        let many = self.landmarks((1...2000).map { ($0, $0) })
        #expect(many.all.count == Landmarks.limit && many.last?.index == 2000)
    }

    @Test func landmarksThatTheJournalLacksAreDropped() {
        #expect(self.landmarks([(1, 1), (2, 1)]).held(by: RecoveredGroup(group: .default)) == Landmarks())
    }

    @Test func aCorruptFileTellsNothing() {
        let table = LandmarkTable([.system: self.landmarks([(1, 1)]), .default: self.landmarks([(3, 1), (4, 2)])])
        #expect(LandmarkTable(file: table.file) == table)
        for at in table.file.indices {
            var bytes = table.file
            bytes[at] ^= 1
            #expect(LandmarkTable(file: bytes) == LandmarkTable())
            #expect(LandmarkTable(file: Array(table.file[..<at])) == LandmarkTable())
        }
    }
}
