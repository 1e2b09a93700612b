import Glibc
import LocalCluster

/// One client. It appends numbers to lists of its own through its home node, or through another if that fails.
final class Writer {
    struct Plan: Sendable {
        var space = ListSpace.cache(number: 0)
        var pauseMilliseconds: UInt32 = 0
        var writesPerRead = 50
        /// It reads through another node than it writes through.
        var readsElsewhere = false
    }

    let plan: Plan
    private let number: Int
    private var place: Int
    private var stores: [Int: any ListStore] = [:]
    private var histories: [ListHistory] = []
    private var needsNewList = true

    init(number: Int, plan: Plan) {
        self.number = number
        self.plan = plan
        self.place = number % Workload.places
    }

    func run(in workload: Workload) {
        let home = self.place
        while !workload.isOver {
            if !workload.isDown(home) { self.place = home }
            guard self.attempt(at: self.place, in: workload, self.append) else {
                self.place = (self.place + 1) % Workload.places
                usleep(max(1, self.plan.pauseMilliseconds) * 1000)
                continue
            }
            workload.noteAcknowledged(to: self.number)
            if self.histories.last!.sent % self.plan.writesPerRead == 0 {
                let place = (self.place + (self.plan.readsElsewhere ? 1 : 0)) % Workload.places
                _ = self.attempt(at: place, in: workload, self.read)
            }
            if self.plan.pauseMilliseconds > 0 { usleep(self.plan.pauseMilliseconds * 1000) }
        }
        self.stores = [:]
    }

    /// A failure counts as an error unless the node was down at some time during the request.
    private func attempt(at place: Int, in workload: Workload, _ request: (any ListStore) throws -> Void) -> Bool {
        // A connection that lay idle may have ended in an earlier fault.
        self.stores = self.stores.filter { $0.key == self.place || self.plan.readsElsewhere }
        let (node, wasDown) = (workload.node(at: place), workload.isDown(place))
        do {
            let store = try self.stores[place] ?? self.plan.space.connect(to: node)
            self.stores[place] = store
            try request(store)
            return true
        } catch {
            self.stores[place] = nil
            if !wasDown, !workload.isDown(place) {
                workload.note(error: "client \(self.number) at node \(node.id): \(error)")
            }
            return false
        }
    }

    private func append(to store: any ListStore) throws {
        // Lists are read whole, so they stay short.
        if self.needsNewList || self.histories.last!.sent == (self.plan.space.replacesLists ? 20 : 500) {
            self.histories.append(ListHistory(name: "list-\(self.number)-\(self.histories.count)"))
        }
        let last = self.histories.count - 1
        let number = self.histories[last].send()
        self.needsNewList = self.plan.space.replacesLists
        try store.append(number, to: self.histories[last].name)
        self.needsNewList = false
        self.histories[last].acknowledge(number)
    }

    private func read(from store: any ListStore) throws {
        let numbers = try store.read(self.histories.last!.name)
        self.histories[self.histories.count - 1].read(numbers)
    }

    /// Reads every list through every node, after `run` has returned.
    func tally(through nodes: [LocalNode]) throws -> Tally {
        let stores = try nodes.map(self.plan.space.connect)
        return try self.histories.reduce(Tally()) { sum, history in
            sum + history.tally(finals: try stores.map { try $0.read(history.name) })
        }
    }
}
