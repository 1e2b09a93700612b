extension CacheMachine {
    /// Runs the command whose arguments are loaded; false where it has paused (`LongCommand`).
    func dispatch(_ id: CommandID, reply: inout ReplyBuffer) -> Bool {
        guard let statistics = self.statistics else { return self.carryOut(id, reply: &reply) }
        let start = self.long.start
        let begun = statistics.begin()
        let isDone = self.carryOut(id, reply: &reply)
        let hasFailed = isDone && start < reply.bytes.count && reply.bytes[start] == 0x2d
        let slow = statistics.end(id, self.arguments, begun: begun, isDone: isDone, hasFailed: hasFailed)
        // An error that is a reply of its own is counted where a client gets it.
        if hasFailed, self.long.transaction != nil, self.long.script == nil {
            reply.bytes.withUnsafeBytes { statistics.replied(UnsafeRawBufferPointer(rebasing: $0[start...])) }
        }
        // The connection logs all other commands, with the time that its client waited.
        if let slow, id.blocks || self.long.transaction != nil { self.noteSlow(id, slow) }
        return isDone
    }

    private func carryOut(_ id: CommandID, reply: inout ReplyBuffer) -> Bool {
        var isDone = true
        do {
            isDone = try self.run(id, reply: &reply)
        } catch {
            reply.bytes.removeSubrange(self.long.start...)
            reply.error(error.text)
        }
        self.long.budgetFloor = 0
        if isDone, !self.changes.isEmpty { self.publishChanges(by: id) }
        return isDone
    }

    private func run(_ id: CommandID, reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        switch id {
        case .get: try self.get(&reply)
        case .set: try self.set(&reply)
        case .setnx: self.setnx(&reply)
        case .setex: self.setex(unit: 1000, name: "setex", &reply)
        case .psetex: self.setex(unit: 1, name: "psetex", &reply)
        case .getset: try self.getset(&reply)
        case .getdel: try self.getdel(&reply)
        case .getex: try self.getex(&reply)
        case .mget: return self.mget(&reply)
        case .mset: return self.mset(onlyIfNone: false, &reply)
        case .msetnx: return self.mset(onlyIfNone: true, &reply)
        case .incr: try self.increment(by: 1, &reply)
        case .decr: try self.increment(by: -1, &reply)
        case .incrby: try self.incrementBy(isNegative: false, &reply)
        case .decrby: try self.incrementBy(isNegative: true, &reply)
        case .incrbyfloat: try self.incrementByFloat(&reply)
        case .append: try self.append(&reply)
        case .strlen: try self.strlen(&reply)
        case .getrange, .substr: try self.getrange(&reply)
        case .setrange: try self.setrange(&reply)
        case .lcs: return self.lcs(&reply)
        case .setbit: try self.setbit(&reply)
        case .getbit: try self.getbit(&reply)
        case .bitcount: try self.bitcount(&reply)
        case .bitpos: try self.bitpos(&reply)
        case .bitop: try self.bitop(&reply)
        case .bitfield: try self.bitfield(isReadOnly: false, &reply)
        case .bitfieldRO: try self.bitfield(isReadOnly: true, &reply)
        case .pfadd: try self.pfadd(&reply)
        case .pfcount: try self.pfcount(&reply)
        case .pfmerge: try self.pfmerge(&reply)
        case .sort: try self.sort(isReadOnly: false, &reply)
        case .sortRO: try self.sort(isReadOnly: true, &reply)
        case .dump: try self.dump(&reply)
        case .restore: try self.restore(&reply)
        case .del, .unlink: return self.del(&reply)
        case .exists: return self.exists(touches: false, &reply)
        case .expire: self.expire(unit: 1000, isAbsolute: false, name: "expire", &reply)
        case .pexpire: self.expire(unit: 1, isAbsolute: false, name: "pexpire", &reply)
        case .expireat: self.expire(unit: 1000, isAbsolute: true, name: "expireat", &reply)
        case .pexpireat: self.expire(unit: 1, isAbsolute: true, name: "pexpireat", &reply)
        case .ttl: self.ttl(unit: 1000, isAbsolute: false, &reply)
        case .pttl: self.ttl(unit: 1, isAbsolute: false, &reply)
        case .expiretime: self.ttl(unit: 1000, isAbsolute: true, &reply)
        case .pexpiretime: self.ttl(unit: 1, isAbsolute: true, &reply)
        case .persist: self.persist(&reply)
        case .type: self.type(&reply)
        case .keys: return self.keys(&reply)
        case .scan: self.scan(&reply)
        case .rename: self.rename(onlyIfAbsent: false, &reply)
        case .renamenx: self.rename(onlyIfAbsent: true, &reply)
        case .copy: self.copy(&reply)
        case .touch: return self.exists(touches: true, &reply)
        case .randomkey: self.randomkey(&reply)
        case .object: self.object(&reply)
        case .memory: try self.memory(&reply)
        case .dbsize: reply.integer(Int64(self.keyCount(ofDatabase: self.database).all))
        case .flushdb: return self.flush(all: false, &reply)
        case .flushall: return self.flush(all: true, &reply)
        case .move: self.move(&reply)
        case .swapdb: self.swapDatabases(&reply)
        case .blpop: try self.blpop(isLeft: true, &reply)
        case .brpop: try self.blpop(isLeft: false, &reply)
        case .blmove:
            try self.popNow(timeout: 4, &reply) { reply throws(CommandError) in try self.lmove(&reply) }
        case .brpoplpush:
            try self.popNow(timeout: 2, &reply) { reply throws(CommandError) in
                try self.lmove(from: .right, to: .left, &reply)
            }
        case .blmpop: try self.popNow(timeout: 0, &reply) { reply throws(CommandError) in try self.lmpop(&reply) }
        case .bzpopmin: try self.bzpop(isLargest: false, &reply)
        case .bzpopmax: try self.bzpop(isLargest: true, &reply)
        case .bzmpop: try self.popNow(timeout: 0, &reply) { reply throws(CommandError) in try self.zmpop(&reply) }
        case .stand: try self.stand(&reply)
        case .attach: try self.attach(&reply)
        case .eval: return self.eval(isName: false, &reply)
        case .evalRO: return self.eval(isName: false, isReadOnly: true, &reply)
        case .evalsha: return self.eval(isName: true, &reply)
        case .evalshaRO: return self.eval(isName: true, isReadOnly: true, &reply)
        case .script: return self.script(&reply)
        case .fcall: return self.fcall(isReadOnly: false, &reply)
        case .fcallRO: return self.fcall(isReadOnly: true, &reply)
        case .function: return try self.function(&reply)
        case .publish: self.publish(.channel, &reply)
        case .spublish: self.publish(.shard, &reply)
        case .pubsub: self.pubsub(&reply)
        case .subscriptions: self.noteListeners(&reply)
        case .setting: try self.changeSettings(&reply)
        case .watch: self.watch(&reply)
        case .hset: return try self.hset(isOld: false, &reply)
        case .hmset: return try self.hset(isOld: true, &reply)
        case .hsetnx: try self.hsetnx(&reply)
        case .hget: try self.hget(&reply)
        case .hmget: return try self.hmget(&reply)
        case .hincrby: try self.hincrby(&reply)
        case .hincrbyfloat: try self.hincrbyfloat(&reply)
        case .hdel: return try self.hdel(&reply)
        case .hlen: try self.hlen(&reply)
        case .hstrlen: try self.hstrlen(&reply)
        case .hkeys: return try self.hgetall(keys: true, values: false, &reply)
        case .hvals: return try self.hgetall(keys: false, values: true, &reply)
        case .hgetall: return try self.hgetall(keys: true, values: true, &reply)
        case .hexists: try self.hexists(&reply)
        case .hrandfield: return try self.hrandfield(&reply)
        case .hscan: try self.hscan(&reply)
        case .hexpire: return try self.hexpire(.seconds, name: "hexpire", &reply)
        case .hpexpire: return try self.hexpire(.milliseconds, name: "hpexpire", &reply)
        case .hexpireat: return try self.hexpire(.secondsSince1970, name: "hexpireat", &reply)
        case .hpexpireat: return try self.hexpire(.millisecondsSince1970, name: "hpexpireat", &reply)
        case .httl: return try self.httl(.seconds, &reply)
        case .hpttl: return try self.httl(.milliseconds, &reply)
        case .hexpiretime: return try self.httl(.secondsSince1970, &reply)
        case .hpexpiretime: return try self.httl(.millisecondsSince1970, &reply)
        case .hpersist: return try self.hpersist(&reply)
        case .hgetex: return try self.hgetex(&reply)
        case .hsetex: return try self.hsetex(&reply)
        case .hgetdel: return try self.hgetdel(&reply)
        case .adopt: try self.adoptDefinitions(&reply)
        case .rpush: return try self.push(.right, onlyIfPresent: false, &reply)
        case .lpush: return try self.push(.left, onlyIfPresent: false, &reply)
        case .rpushx: return try self.push(.right, onlyIfPresent: true, &reply)
        case .lpushx: return try self.push(.left, onlyIfPresent: true, &reply)
        case .linsert: try self.linsert(&reply)
        case .rpop: try self.pop(.right, name: "rpop", &reply)
        case .lpop: try self.pop(.left, name: "lpop", &reply)
        case .lmpop: try self.lmpop(&reply)
        case .llen: try self.llen(&reply)
        case .lindex: try self.lindex(&reply)
        case .lset: try self.lset(&reply)
        case .lrange: return try self.lrange(&reply)
        case .ltrim: try self.ltrim(&reply)
        case .lpos: try self.lpos(&reply)
        case .lrem: try self.lrem(&reply)
        case .rpoplpush: try self.lmove(from: .right, to: .left, &reply)
        case .lmove: try self.lmove(&reply)
        case .sadd: return try self.sadd(&reply)
        case .srem: return try self.srem(&reply)
        case .smove: try self.smove(&reply)
        case .sismember: try self.sismember(&reply)
        case .smismember: return try self.smismember(&reply)
        case .scard: try self.scard(&reply)
        case .spop: try self.spop(&reply)
        case .srandmember: return try self.srandmember(&reply)
        case .sinter: return try self.combine(.intersection, stores: false, &reply)
        case .sinterstore: return try self.combine(.intersection, stores: true, &reply)
        case .sintercard: return try self.sintercard(&reply)
        case .sunion: return try self.combine(.union, stores: false, &reply)
        case .sunionstore: return try self.combine(.union, stores: true, &reply)
        case .sdiff: return try self.combine(.difference, stores: false, &reply)
        case .sdiffstore: return try self.combine(.difference, stores: true, &reply)
        case .smembers: return try self.smembers(&reply)
        case .sscan: try self.sscan(&reply)
        case .zadd: return try self.zadd(increments: false, &reply)
        case .zincrby: return try self.zadd(increments: true, &reply)
        case .zrem: return try self.zrem(&reply)
        case .zremrangebyscore: try self.zremrange(.score, &reply)
        case .zremrangebyrank: try self.zremrange(.rank, &reply)
        case .zremrangebylex: try self.zremrange(.member, &reply)
        case .zunionstore: return try self.zcombine(.union, name: "zunionstore", stores: true, &reply)
        case .zinterstore: return try self.zcombine(.intersection, name: "zinterstore", stores: true, &reply)
        case .zdiffstore: return try self.zcombine(.difference, name: "zdiffstore", stores: true, &reply)
        case .zunion: return try self.zcombine(.union, name: "zunion", &reply)
        case .zinter: return try self.zcombine(.intersection, name: "zinter", &reply)
        case .zintercard: return try self.zcombine(.intersection, name: "zintercard", counts: true, &reply)
        case .zdiff: return try self.zcombine(.difference, name: "zdiff", &reply)
        case .zrange: return try self.zrange(&reply)
        case .zrangestore: return try self.zrange(source: 1, &reply)
        case .zrangebyscore: return try self.zrange(kind: .score, isReversed: false, &reply)
        case .zrevrangebyscore: return try self.zrange(kind: .score, isReversed: true, &reply)
        case .zrangebylex: return try self.zrange(kind: .member, isReversed: false, &reply)
        case .zrevrangebylex: return try self.zrange(kind: .member, isReversed: true, &reply)
        case .zrevrange: return try self.zrange(kind: .rank, isReversed: true, &reply)
        case .zcount: try self.zcount(.score, &reply)
        case .zlexcount: try self.zcount(.member, &reply)
        case .zcard: try self.zcard(&reply)
        case .zscore: try self.zscore(&reply)
        case .zmscore: return try self.zmscore(&reply)
        case .zrank: try self.zrank(isReversed: false, &reply)
        case .zrevrank: try self.zrank(isReversed: true, &reply)
        case .zscan: try self.zscan(&reply)
        case .zpopmin: try self.zpop(isLargest: false, &reply)
        case .zpopmax: try self.zpop(isLargest: true, &reply)
        case .zmpop: try self.zmpop(&reply)
        case .zrandmember: return try self.zrandmember(&reply)
        case .geoadd: return try self.geoadd(&reply)
        case .geodist: try self.geodist(&reply)
        case .geohash: try self.geohash(&reply)
        case .geopos: try self.geopos(&reply)
        case .georadius: try self.geosearch(.around, isReadOnly: false, name: "georadius", &reply)
        case .georadiusRO: try self.geosearch(.around, isReadOnly: true, name: "georadius_ro", &reply)
        case .georadiusbymember:
            try self.geosearch(.aroundMember, isReadOnly: false, name: "georadiusbymember", &reply)
        case .georadiusbymemberRO:
            try self.geosearch(.aroundMember, isReadOnly: true, name: "georadiusbymember_ro", &reply)
        case .geosearch: try self.geosearch(.search, isReadOnly: true, name: "GEOSEARCH", &reply)
        case .geosearchstore: try self.geosearch(.searchStore, isReadOnly: false, name: "GEOSEARCHSTORE", &reply)
        case .xadd: try self.xadd(&reply)
        case .xrange: return try self.xrange(isReversed: false, &reply)
        case .xrevrange: return try self.xrange(isReversed: true, &reply)
        case .xlen: try self.xlen(&reply)
        case .xread: try self.xread(&reply)
        case .xreadgroup: try self.xreadgroup(&reply)
        case .xgroup: try self.xgroup(&reply)
        case .xsetid: try self.xsetid(&reply)
        case .xack: try self.xack(&reply)
        case .xpending: try self.xpending(&reply)
        case .xclaim: try self.xclaim(&reply)
        case .xautoclaim: try self.xautoclaim(&reply)
        case .xinfo: try self.xinfo(&reply)
        case .xdel: try self.xdel(&reply)
        case .xtrim: try self.xtrim(&reply)
        case .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .ssubscribe, .sunsubscribe, .exec, .multi, .discard,
            .unwatch, .ping, .echo, .hello, .auth, .select, .reset, .quit, .info, .role,
            .wait, .client, .command, .config, .kintsugi,
            .time, .slowlog, .latency, .monitor, .lastsave, .acl, .save, .bgsave, .sync, .psync, .replconf, .cluster,
            .shutdown, .trial, .waitaof, .define, .definitions, .install:
            reply.error("ERR not a command of the cache")
        }
        return true
    }
}

/// Whether the bytes spell this word in whatever case, up to their end or first zero byte, where Redis stops to look.
/// `word` is lower case.
package func spells(_ bytes: UnsafeRawBufferPointer, _ word: StaticString) -> Bool {
    let count = word.utf8CodeUnitCount
    guard bytes.count == count || bytes.count > count && bytes[count] == 0 else { return false }
    return word.withUTF8Buffer { letters in
        for at in 0..<count {
            let byte = bytes[at]
            let lower = byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte
            if lower != letters[at] { return false }
        }
        return true
    }
}

enum Text {
    static let syntax: StaticString = "ERR syntax error"
    static let notInteger: StaticString = "ERR value is not an integer or out of range"
    static let noSuchKey: StaticString = "ERR no such key"
    static let notInt32: StaticString = "ERR value is out of range, value must between -2147483648 and 2147483647"
    static let noSuchDatabase: StaticString = "ERR DB index is out of range"
    static let writesInRead: StaticString = "ERR Can not execute a script with write flag using *_ro command."
    static let sameObject: StaticString = "ERR source and destination objects are the same"
    /// Redis's `proto-max-bulk-len`, of which 512 MiB are usual: a value is copied and hashed in one turn of the loop.
    static let maxStringBytes = 32 << 20
}
