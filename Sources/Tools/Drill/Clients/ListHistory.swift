/// What went wrong with a number of writes.
struct Tally: Equatable {
    var acknowledged = 0
    /// Acknowledged or read, and absent in the end.
    var lost = 0
    /// Present more often than they were sent.
    var doubled = 0
    /// Present in the end, but missed by a read that began after they were acknowledged or read.
    var stale = 0

    static func + (a: Tally, b: Tally) -> Tally {
        Tally(
            acknowledged: a.acknowledged + b.acknowledged, lost: a.lost + b.lost, doubled: a.doubled + b.doubled,
            stale: a.stale + b.stale)
    }
}

/// What the only client of a list has sent and seen, one request at a time. It appends 0, 1, 2 and so on, each once.
struct ListHistory {
    let name: String
    private(set) var sent = 0
    private var acknowledged: Set<Int> = []
    /// Acknowledged or read: every later read must have them.
    private var expected: Set<Int> = []
    private var missed: Set<Int> = []
    private var surplus: Set<Int> = []

    init(name: String) { self.name = name }

    mutating func send() -> Int {
        self.sent += 1
        return self.sent - 1
    }

    mutating func acknowledge(_ number: Int) {
        self.acknowledged.insert(number)
        self.expected.insert(number)
    }

    mutating func read(_ numbers: [Int]) {
        var found: Set<Int> = []
        for number in numbers where !found.insert(number).inserted || !(0..<self.sent).contains(number) {
            self.surplus.insert(number)
        }
        self.missed.formUnion(self.expected.subtracting(found))
        self.expected.formUnion(found)
    }

    /// - Parameter finals: the list as each node has it after the last fault.
    func tally(finals: [[Int]]) -> Tally {
        var history = self
        for numbers in finals { history.read(numbers) }
        let lost = self.expected.subtracting(finals.joined())
        return Tally(
            acknowledged: self.acknowledged.count, lost: lost.count, doubled: history.surplus.count,
            stale: history.missed.subtracting(lost).count)
    }
}
