import Testing

/// Redis keeps a score of minus zero in a large sorted set, and this server stores zero. Any reply with scores can
/// show that, but a member that is named `-0` has to keep its name.
enum MinusZeroScores {
    private static let onlyScores: Set = ["zadd", "zincrby", "zscore", "zmscore"]
    private static let alwaysPairs: Set = ["zpopmin", "zpopmax", "zmpop"]
    private static let pairsOnRequest: Set = [
        "zrange", "zrevrange", "zrangebyscore", "zrevrangebyscore", "zunion", "zinter", "zdiff",
    ]

    /// Whether the replies to a request with scores in its reply differ in nothing else.
    static func explain(_ request: [[UInt8]], _ reference: Reply, _ ours: Reply) -> Bool {
        let words = request.map { String(decoding: $0, as: UTF8.self).lowercased() }
        guard let name = words.first else { return false }
        if self.onlyScores.contains(name) { return self.areSameScores(reference, ours) }
        let asksForScores = self.pairsOnRequest.contains(name) && words.contains("withscores")
        guard asksForScores || self.alwaysPairs.contains(name) else { return false }
        return self.areSamePairs(reference, ours)
    }

    static func areSameScore(_ reference: [UInt8], _ ours: [UInt8]) -> Bool {
        reference == ours || reference.elementsEqual("-0".utf8) && ours.elementsEqual("0".utf8)
    }

    private static func areSameScores(_ reference: Reply, _ ours: Reply) -> Bool {
        switch (reference, ours) {
        case (.array(let reference), .array(let ours)): reference.elementsEqual(ours, by: self.areSameScores)
        case (.bulk(let reference), .bulk(let ours)), (.simple(let reference), .simple(let ours)):
            self.areSameScore(reference, ours)
        default: reference == ours
        }
    }

    /// Members and scores alternate, either in one list or in a list of pairs.
    private static func areSamePairs(_ reference: Reply, _ ours: Reply) -> Bool {
        guard case (.array(let reference), .array(let ours)) = (reference, ours) else { return reference == ours }
        guard reference.count == ours.count else { return false }
        return reference.indices.allSatisfy { at in
            let isScore = !at.isMultiple(of: 2) && reference[at].elements.isEmpty
            return isScore ? self.areSameScores(reference[at], ours[at]) : self.areSamePairs(reference[at], ours[at])
        }
    }
}

@Suite struct MinusZeroScoresTests {
    private func list(_ words: String) -> Reply {
        .array(words.split(separator: " ").map { .bulk(Array($0.utf8)) })
    }

    private func explain(_ request: String, _ reference: Reply, _ ours: Reply) -> Bool {
        MinusZeroScores.explain(request.split(separator: " ").map { Array($0.utf8) }, reference, ours)
    }

    @Test func aScoreMayLoseItsSign() {
        #expect(self.explain("ZREVRANGE set 0 -1 WITHSCORES", self.list("a 1 b -0"), self.list("a 1 b 0")))
        #expect(self.explain("ZMSCORE set a b", self.list("-0 1"), self.list("0 1")))
        #expect(self.explain("ZPOPMIN set 1", .array([self.list("a -0")]), .array([self.list("a 0")])))
    }

    @Test func nothingElseMayDiffer() {
        #expect(!self.explain("ZRANGE set 0 -1 WITHSCORES", self.list("-0 1"), self.list("0 1")))
        #expect(!self.explain("ZRANGE set 0 -1 WITHSCORES", self.list("a 0"), self.list("a -0")))
        #expect(!self.explain("ZRANGE set 0 -1 WITHSCORES", self.list("a -0 b 1"), self.list("a 0")))
        #expect(!self.explain("ZRANGE set 0 -1", self.list("a -0"), self.list("a 0")))
        #expect(!self.explain("HGETALL hash", self.list("a -0"), self.list("a 0")))
    }
}
