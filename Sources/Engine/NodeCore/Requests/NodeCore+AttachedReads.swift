import Replication

/// Reads of a client that stand between two of its writes need neither a round nor a place in the log: this node answers them
/// when it applies the write that came after them, just before it.
///
/// 1. A client sends INCR a, TTL a, INCR b, TTL b, ... in one pipeline. Were each read to wait for the write before it, and each
///    write for the read, every pair would cost a round.
/// 2. Instead, TTL a is attached to INCR b, which enters the log after TTL a has arrived. So the state that INCR b
/// finds has every write that was acknowledged before the read, as linearizability requires.
///
/// Attached reads appear in no log, session or digest. The last reads of a pipeline, and long ones, use a read index.
extension NodeCore {
    /// - Parameter sequence: the sequence of this node's own command that is about to be applied.
    func answerReads(before sequence: UInt64, in group: Group) {
        guard let (client, commands) = group.origin.takeReads(before: sequence) else { return }
        // The reads run without a budget, because the write cannot wait for another turn. Their work is charged
        // afterwards.
        let budget = self.call.budget
        self.call.budget = .max
        for command in commands {
            self.call.clearReply()
            self.call.random = self.turn.random.next()
            let completion = command.withUnsafeBytes { group.read($0, from: client, &self.call) }
            invariant(completion == .done, "\(group.id): a quick read is not done at once")
            self.call.budget -= self.call.reply.count
            self.giveNotices(of: group, for: client)
            self.call.reply.withUnsafeBytes { self.desk.deliver($0, to: client, of: nil, index: 0) }
        }
        self.call.budget = budget - (.max - self.call.budget)
    }
}
