import Cache
import NodeCore

/// In the workload `transactions`, most reads are MULTI, GET, PTTL, GET, EXEC. Both values must be the same, wherever the
/// transaction has paused, and that value enters the history like a GET's.
extension World {
    func isTransaction(_ number: Int) -> Bool {
        self.options.workload == .transactions && self.clients.operations[number].kind == .get && number % 3 != 0
    }

    func transaction(_ number: Int, reading key: [UInt8], at node: SimulatedNode) -> [UInt8] {
        let get = CommandCoding.encode(.get, [key])
        if self.options.bug == .readsWhenQueued {
            let reply = get.withUnsafeBytes { node.core!.localRead($0) }
            if !reply.isEmpty { self.clients.earlyReplies[number] = reply }
        }
        return CommandCoding.encode(.exec, [[0, 0, 0, 0], get, CommandCoding.encode(.pttl, [key]), get])
    }

    /// The reply of its GETs.
    func value(ofTransaction number: Int, _ reply: ArraySlice<UInt8>, isExposed: Bool) throws -> ArraySlice<UInt8> {
        // What a wrong state answers counts as no answer, and its values may have any bytes.
        guard !isExposed else { return ArraySlice("_\r\n".utf8) }
        let head = "*3\r\n".utf8
        guard reply.starts(with: head), let start = reply.firstIndex(of: UInt8(ascii: ":")),
            let end = reply[start...].firstIndex(of: UInt8(ascii: "\n"))
        else { throw Violation(.repliesInOrder, "transaction \(number) is answered with \(Self.text(reply))") }
        let first = self.clients.earlyReplies[number]?[...] ?? reply[..<start].dropFirst(head.count)
        let last = reply[(end + 1)...]
        guard first == last else {
            throw Violation(
                .linearizability, "transaction \(number) reads \(Self.text(first)) and then \(Self.text(last))")
        }
        return last
    }
}
