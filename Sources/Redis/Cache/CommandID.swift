/// A command's number: for ever, as journals hold it. Each kind of value has a range of its own, with room.
package enum CommandID: UInt16, CaseIterable, Sendable {
    // Strings.
    case get = 1
    case set = 2
    case setnx = 3
    case setex = 4
    case psetex = 5
    case getset = 6
    case getdel = 7
    case getex = 8
    case mget = 9
    case mset = 10
    case msetnx = 11
    case incr = 12
    case decr = 13
    case incrby = 14
    case decrby = 15
    case incrbyfloat = 16
    case append = 17
    case strlen = 18
    case getrange = 19
    case substr = 20
    case setrange = 21
    case lcs = 22
    // Keys, whatever their values.
    case del = 23
    case unlink = 24
    case exists = 25
    case expire = 26
    case pexpire = 27
    case expireat = 28
    case pexpireat = 29
    case ttl = 30
    case pttl = 31
    case expiretime = 32
    case pexpiretime = 33
    case persist = 34
    case type = 35
    case keys = 36
    case scan = 37
    case rename = 38
    case renamenx = 39
    case copy = 40
    case touch = 41
    case randomkey = 42
    case object = 43
    case dbsize = 44
    case flushdb = 45
    case flushall = 46
    case move = 47
    case swapdb = 48
    case memory = 49
    case sort = 50
    case sortRO = 51
    case dump = 52
    case restore = 53
    // Transactions.
    case exec = 60
    case multi = 61
    case watch = 62
    case discard = 63
    case unwatch = 64
    // Connections and the server.
    case ping = 80
    case echo = 81
    case hello = 82
    case auth = 83
    case select = 84
    case reset = 85
    case quit = 86
    case info = 87
    case role = 88
    case wait = 89
    case client = 90
    case command = 91
    case config = 92
    case kintsugi = 93
    case time = 94
    case slowlog = 95
    case latency = 96
    case monitor = 97
    case lastsave = 98
    case acl = 99
    case save = 100
    case bgsave = 101
    case sync = 102
    case psync = 103
    case replconf = 104
    case cluster = 105
    case shutdown = 106
    case waitaof = 107
    // Strings as arrays of bits, and as sets that only count: 112 to 127.
    case setbit = 112
    case getbit = 113
    case bitcount = 114
    case bitpos = 115
    case bitop = 116
    case bitfield = 117
    case bitfieldRO = 118
    case pfadd = 119
    case pfcount = 120
    case pfmerge = 121
    // Hashes: 128 to 159.
    case hset = 128
    case hsetnx = 129
    case hget = 130
    case hmset = 131
    case hmget = 132
    case hincrby = 133
    case hincrbyfloat = 134
    case hdel = 135
    case hlen = 136
    case hstrlen = 137
    case hkeys = 138
    case hvals = 139
    case hgetall = 140
    case hexists = 141
    case hrandfield = 142
    case hscan = 143
    case hexpire = 144
    case hpexpire = 145
    case hexpireat = 146
    case hpexpireat = 147
    case httl = 148
    case hpttl = 149
    case hexpiretime = 150
    case hpexpiretime = 151
    case hpersist = 152
    case hgetex = 153
    case hsetex = 154
    case hgetdel = 155
    // Lists: 160 to 191.
    case rpush = 160
    case lpush = 161
    case rpushx = 162
    case lpushx = 163
    case linsert = 164
    case rpop = 165
    case lpop = 166
    case lmpop = 167
    case llen = 168
    case lindex = 169
    case lset = 170
    case lrange = 171
    case ltrim = 172
    case lpos = 173
    case lrem = 174
    case rpoplpush = 175
    case lmove = 176
    case blpop = 177
    case brpop = 178
    case blmove = 179
    case brpoplpush = 180
    case blmpop = 181
    // Sets: 192 to 223.
    case sadd = 192
    case srem = 193
    case smove = 194
    case sismember = 195
    case smismember = 196
    case scard = 197
    case spop = 198
    case srandmember = 199
    case sinter = 200
    case sintercard = 201
    case sinterstore = 202
    case sunion = 203
    case sunionstore = 204
    case sdiff = 205
    case sdiffstore = 206
    case smembers = 207
    case sscan = 208
    // Sorted sets: 224 to 287.
    case zadd = 224
    case zincrby = 225
    case zrem = 226
    case zremrangebyscore = 227
    case zremrangebyrank = 228
    case zremrangebylex = 229
    case zunionstore = 230
    case zinterstore = 231
    case zdiffstore = 232
    case zunion = 233
    case zinter = 234
    case zintercard = 235
    case zdiff = 236
    case zrange = 237
    case zrangestore = 238
    case zrangebyscore = 239
    case zrevrangebyscore = 240
    case zrangebylex = 241
    case zrevrangebylex = 242
    case zcount = 243
    case zlexcount = 244
    case zrevrange = 245
    case zcard = 246
    case zscore = 247
    case zmscore = 248
    case zrank = 249
    case zrevrank = 250
    case zscan = 251
    case zpopmin = 252
    case zpopmax = 253
    case zmpop = 254
    case zrandmember = 255
    case bzpopmin = 256
    case bzpopmax = 257
    case bzmpop = 258
    case geoadd = 264
    case geodist = 265
    case geohash = 266
    case geopos = 267
    case georadius = 268
    case georadiusRO = 269
    case georadiusbymember = 270
    case georadiusbymemberRO = 271
    case geosearch = 272
    case geosearchstore = 273
    // Streams: 288 to 319.
    case xadd = 288
    case xrange = 289
    case xrevrange = 290
    case xlen = 291
    case xread = 292
    case xreadgroup = 293
    case xgroup = 294
    case xsetid = 295
    case xack = 296
    case xpending = 297
    case xclaim = 298
    case xautoclaim = 299
    case xinfo = 300
    case xdel = 301
    case xtrim = 302
    // Scripts: 320 to 351.
    case eval = 320
    case evalsha = 321
    case evalRO = 322
    case evalshaRO = 323
    case script = 324
    case fcall = 325
    case fcallRO = 326
    case function = 327
    case trial = 328
    // Publish and subscribe: 352 to 383.
    case publish = 352
    case spublish = 353
    case subscribe = 354
    case unsubscribe = 355
    case psubscribe = 356
    case punsubscribe = 357
    case ssubscribe = 358
    case sunsubscribe = 359
    case pubsub = 360
    case subscriptions = 361
    case setting = 362
    // Functions and settings of a sharded cache.
    case define = 363
    case definitions = 364
    case adopt = 365
    // Waiting lines.
    case stand = 384
    // Restores.
    case install = 400
    // Proxies.
    case attach = 416
}

extension CommandID {
    /// Entries of earlier versions do not know it.
    package var needsVersion8: Bool {
        switch self {
        case .waitaof, .hexpire, .hpexpire, .hexpireat, .hpexpireat, .httl, .hpttl, .hexpiretime, .hpexpiretime,
            .hpersist, .hgetex, .hsetex, .hgetdel, .define, .definitions, .adopt:
            true
        default: false
        }
    }

    /// Its client may wait for it.
    package var blocks: Bool {
        switch self {
        case .blpop, .brpop, .blmove, .brpoplpush, .blmpop, .bzpopmin, .bzpopmax, .bzmpop, .xread,
            .xreadgroup:
            true
        default: false
        }
    }
}
