import Cache

/// PUBSUB on the Cluster port. Its clients ask every node and add up the replies, so each tells only of its own subscribers.
extension RedisConnection {
    func asksAboutOwnSubscribers(_ spec: CommandSpec, _ arguments: RedisArguments) -> Bool {
        spec.id == .pubsub && self.port == .cluster && !arguments.isWord(1, "help")
    }

    func ownSubscribers(_ arguments: RedisArguments) {
        let listeners = self.server.spaces[self.space]?.subscribers.listeners ?? [:]
        let kind: ChannelKind = arguments.text(1).lowercased().hasPrefix("shard") ? .shard : .channel
        if arguments.isWord(1, "numpat") {
            self.answer { $0.integer(Int64(listeners.keys.count { $0.kind == .pattern })) }
        } else if arguments.isWord(1, "numsub") || arguments.isWord(1, "shardnumsub") {
            self.answer { reply in
                reply.array(2 * (arguments.count - 2))
                for at in 2..<arguments.count {
                    let channel = Subscription(space: self.space, kind: kind, name: Array(arguments[at]))
                    reply.bulk(channel.name)
                    reply.integer(Int64(listeners[channel]?.count ?? 0))
                }
            }
        } else if arguments.count > 3 {
            self.fail("ERR unknown subcommand or wrong number of arguments for '", arguments[1], "'. Try PUBSUB HELP.")
        } else {
            let channels = listeners.keys.filter { channel in
                channel.kind == kind
                    && (arguments.count == 2 || channel.name.withUnsafeBytes { globMatches(arguments[2], $0) })
            }
            self.answer { reply in
                reply.array(channels.count)
                for channel in channels.sorted() { reply.bulk(channel.name) }
            }
        }
    }
}
