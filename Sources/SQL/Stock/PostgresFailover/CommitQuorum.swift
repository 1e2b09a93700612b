/// Which copies must have a commit before a client hears of it. All three strategies are such quorums.
package struct CommitQuorum: Codable, Equatable, Sendable {
    /// Node numbers in ascending order, including the primary's.
    package var members: [Int]
    /// How many of the members must have a commit.
    package var size: Int
    /// The bytes of WAL that those members may lack when a reply leaves. It is 0 except under `primary-backup`.
    package var lag: LSN

    package init(members: [Int], size: Int, lag: LSN = 0) {
        self.members = members
        self.size = size
        self.lag = lag
    }

    /// How many members must be fenced before a primary is appointed (rule 1). Any set of this size includes a member
    /// that has each commit, and leaves too few members to acknowledge another.
    package var witnesses: Int { self.members.count - self.size + 1 }

    /// A size of 0 would acknowledge commits that no copy has, and one above the number of members could never be met.
    var isValid: Bool { self.size >= 1 && self.size <= self.members.count }

    package func isMet(by has: (Int) -> Bool) -> Bool { self.members.count(where: has) >= self.size }
}
