import KintsugiNode

struct Jobs: ReplicatedState {
    enum Command: Codable {
        case add(name: String, delaySeconds: UInt32)
        case claim
        case finish(name: String)
    }

    enum Query: Codable { case pending, done }

    static let leaseMilliseconds: UInt64 = 5000

    /// When each job can next be claimed, in milliseconds of the cluster's time.
    var due: [String: UInt64] = [:]
    var done: Set<String> = []

    /// Returns the job that the command changed, if any.
    mutating func apply(_ command: Command, context: CommandContext) -> String? {
        let now = context.time.milliseconds
        switch command {
        case .add(let name, let delay):
            guard self.due[name] == nil, !self.done.contains(name) else { return nil }
            self.due[name] = now + UInt64(delay) * 1000
            return name
        case .claim:
            // The name breaks ties, because a dictionary's order differs between nodes.
            let next = self.due.min { ($0.value, $0.key) < ($1.value, $1.key) }
            guard let next, next.value <= now else { return nil }
            self.due[next.key] = now + Self.leaseMilliseconds
            return next.key
        case .finish(let name):
            guard self.due.removeValue(forKey: name) != nil else { return nil }
            self.done.insert(name)
            return name
        }
    }

    func answer(_ query: Query) -> [String] { query == .done ? self.done.sorted() : self.due.keys.sorted() }
}
