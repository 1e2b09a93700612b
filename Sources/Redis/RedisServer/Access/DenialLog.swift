import Cache
import NIOCore

/// `ACL LOG`: what this node has lately refused.
struct DenialLog {
    private struct Entry {
        var reason: String
        var context: String
        var object: String
        var user: String
        var client: String
        var count = 1
        var at = NIODeadline.now()
    }

    /// `ACL LOG` keeps this many entries on each node. The oldest are dropped.
    private static let maxEntries = 128
    /// Newest first.
    private var entries: [Entry] = []

    mutating func add(reason: String, object: String, user: String, of connection: RedisConnection) {
        var entry = Entry(
            reason: reason, context: connection.state.transaction == nil ? "toplevel" : "multi", object: object,
            user: user,
            client: connection.description)
        let known = self.entries.firstIndex {
            ($0.reason, $0.context, $0.object, $0.user) == (reason, entry.context, object, user)
                && entry.at - $0.at < .minutes(1)
        }
        if let known { entry.count += self.entries.remove(at: known).count }
        self.entries.insert(entry, at: 0)
        if self.entries.count > Self.maxEntries { self.entries.removeLast() }
    }

    func write(latest count: Int, to reply: inout ReplyBuffer) {
        let shown = self.entries.prefix(count)
        reply.array(shown.count)
        for entry in shown {
            reply.map(7)
            reply.bulk("count")
            reply.integer(Int64(entry.count))
            for text in [
                "reason", entry.reason, "context", entry.context, "object", entry.object, "username", entry.user,
            ] {
                reply.bulk(text: text)
            }
            reply.bulk("age-seconds")
            reply.double(Double((.now() - entry.at).nanoseconds / 1_000_000) / 1000)
            reply.bulk("client-info")
            reply.bulk(text: entry.client)
        }
    }
}
