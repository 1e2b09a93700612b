import Testing

@testable import PostgresLanguage

@Suite struct StackAllowanceTests {
    /// It notes each level on the way back, so that the compiler cannot make it a loop.
    @inline(never)
    private func descend(within allowance: StackAllowance, from level: Int, _ levels: inout [Int]) {
        guard !allowance.isExceeded, level < 1000 else { return }
        self.descend(within: allowance, from: level + 1, &levels)
        levels.append(level)
    }

    @Test func aRecursionEndsWithItsAllowance() {
        var levels: [Int] = []
        self.descend(within: StackAllowance(bytes: 8 << 10), from: 0, &levels)
        // A frame takes at least 16 bytes.
        #expect((4...512).contains(levels.count))
    }
}
