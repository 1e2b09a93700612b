import Formats
package import Replication

/// Tells one peer's new heartbeats from recorded ones that are sent again. Pure: challenges are drawn by the caller.
///
/// A beat's number has to be above the last one of its run. That alone protects nothing after the receiver's restart, so each beat
/// also carries a challenge, and repeats those of the receiver: a beat that repeats ours was made after we drew it.
package struct BeatFreshness {
    /// What follows a beat's body since version 7: u64 challenge, u8 count, for each u64 echo. Earlier programs stop reading before it.
    package struct Challenges: Equatable {
        package var own: UInt64
        package var echoes: [UInt64]

        package init(own: UInt64, echoes: [UInt64]) {
            self.own = own
            self.echoes = echoes
        }

        func encode(into out: inout [UInt8]) {
            out.append(littleEndian: self.own)
            out.append(UInt8(self.echoes.count))
            for echo in self.echoes { out.append(littleEndian: echo) }
        }

        init(_ reader: inout ByteReader) throws(MalformedBytes) {
            self.own = try reader.read(UInt64.self)
            self.echoes = []
            for _ in 0..<(try reader.read(UInt8.self)) { self.echoes.append(try reader.read(UInt64.self)) }
        }
    }

    package enum Verdict: Equatable {
        case fresh
        case stale
        /// Its sender may not know our challenge yet: it is sent a beat with these at once.
        case unproved(answer: Challenges)
    }

    package static let maxRuns = 64

    /// For the beats to this peer. The echoes are of the last two processes under its number.
    package private(set) var challenges: Challenges
    /// The last number of each run that was heard, the latest last.
    private var marks: [(run: RunMark, number: UInt64)] = []

    package init(challenge: UInt64) { self.challenges = Challenges(own: challenge, echoes: []) }

    /// - Parameter draw: gives a new challenge.
    package mutating func judge(
        _ run: RunMark, number: UInt64, _ told: Challenges?, agreedVersion: UInt16, draw: () -> UInt64
    ) -> Verdict {
        let at = self.marks.firstIndex { $0.run == run }
        if let at, number <= self.marks[at].number { return .stale }
        if let told {
            guard told.echoes.contains(self.challenges.own) else {
                return .unproved(answer: Challenges(own: self.challenges.own, echoes: [told.own]))
            }
            self.challenges.echoes = self.challenges.echoes.filter { $0 != told.own }.suffix(1) + [told.own]
        } else if agreedVersion >= Feature.heartbeatChallenges.version {
            return .stale
        }
        if let at { self.marks.remove(at: at) }
        self.marks.append((run, number))
        if self.marks.count > Self.maxRuns {
            // The beats of the run that is forgotten repeat the old challenge.
            self.marks.removeFirst()
            self.challenges.own = draw()
        }
        return .fresh
    }
}
