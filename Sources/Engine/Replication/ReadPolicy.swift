/// How a leader makes sure that it still leads, before it answers a read.
package enum ReadMode: UInt8, Sendable, CaseIterable {
    /// It asks, for each batch of reads. No clock matters.
    case quorum = 1
    /// It asks only when it has no `ReadLease`.
    case lease = 2

    /// As the command line has it.
    package var name: String {
        switch self {
        case .quorum: "quorum"
        case .lease: "lease"
        }
    }

    package init?(name: String) {
        guard let mode = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = mode
    }
}

/// What a space has chosen for its reads.
package struct ReadPolicy: Equatable, Sendable {
    package private(set) var mode = ReadMode.quorum
    /// Stays true, because a leader that is cut off does not hear of a return to `quorum`.
    package private(set) var hasHadLeases = false

    package init() {}

    package mutating func choose(_ mode: ReadMode) {
        self.mode = mode
        self.hasHadLeases = self.hasHadLeases || mode == .lease
    }
}
