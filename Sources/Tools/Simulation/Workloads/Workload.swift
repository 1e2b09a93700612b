import Replication

/// What clients ask, and how often.
package enum Workload: String, Sendable, CaseIterable {
    case mixed, reads, writes, hot, pipelined, quiet, locks, applications, placed, database, files, evicting, zoned
    case sharded, moving, access, filling, tracking, transactions, scaled, proxied
    case proxiedShards = "proxied-shards"
    case proxiedFiles = "proxied-files"
    case scaledDatabase = "scaled-database"
    case scaledFiles = "scaled-files"

    package var explanation: String {
        switch self {
        case .mixed: "GET, SET, INCR, APPEND, SET with an expiry and WAIT on six keys; three of five are writes"
        case .reads: "nine of ten are reads"
        case .writes: "nine of ten are writes"
        case .transactions: "like `mixed`, and two of three reads are transactions that read their key twice"
        case .hot: "all on one counter and one register"
        case .pipelined: "long pipelines: up to 32 requests of a connection under way"
        case .locks: "one key that is set now and then, with an expiry of up to two seconds, and read all the while"
        case .applications: "beside `mixed`: jobs and workers that wait, messages, scripts, values of many elements"
        case .placed: "beside `quiet`: spaces on some of the nodes, used through all, whose copies come and go"
        case .zoned: "like `placed`, on nodes in zones that fail together, while leaders and copies are balanced"
        case .sharded:
            "like `zoned`, with the shards of one cache behind each connection; `default` is placed in half of the runs"
        case .tracking: "beside `placed`: a client at every node keeps a cache of its own, until it is told of changes"
        case .moving: "like `database`, while the database leaves nodes and returns to them"
        case .database: "beside `quiet`: transactions of SQL at every node, on threads whose order is drawn"
        case .filling: "like `database`, on small disks that the database fills until its rows are deleted"
        case .files: "beside `quiet`: objects of chunks at every node, and mounts that retry at other nodes"
        case .evicting: "beside `quiet`: a cache that is always full, under changing policies and quotas"
        case .access: "beside `quiet`: users change and the cluster's key is rotated, through every node"
        case .scaled: "beside `quiet`: 1 to 200 caches, some idle, with values and transactions of 1 byte to 8 MiB"
        case .scaledDatabase: "like `database`, with values and transactions of 1 byte to 12 MiB"
        case .scaledFiles: "like `files`, with objects of 1 byte to 1 GiB"
        case .proxied: "beside `quiet`: clients of `kintsugi proxy`, with pipelines, a queue of jobs and a subscriber"
        case .proxiedShards: "beside `sharded`: clients of `kintsugi proxy` use the sharded cache"
        case .proxiedFiles: "beside `files`: S3 clients of `kintsugi proxy` change, copy and download objects"
        case .quiet: "a tenth of the requests: most of the time nothing is asked"
        }
    }

    var placesSpaces: Bool { self.hasShards || [.placed, .zoned, .moving, .tracking].contains(self) }
    var hasShards: Bool { self == .sharded || self == .proxiedShards }
    var hasProxy: Bool { self == .proxied || self == .proxiedShards || self == .proxiedFiles }
    var hasFiles: Bool { self == .files || self == .scaledFiles || self == .proxiedFiles }
    package var drawsSizes: Bool { self == .scaled || self == .scaledDatabase || self == .scaledFiles }

    /// Writes among a hundred requests.
    var writes: UInt64 {
        switch self {
        case .reads: 10
        case .writes: 90
        case .mixed, .hot, .pipelined, .quiet, .locks, .applications, .placed, .zoned, .sharded, .moving, .database,
            .files, .evicting, .access, .filling, .tracking, .transactions, .scaled, .scaledDatabase, .scaledFiles,
            .proxied, .proxiedShards, .proxiedFiles:
            60
        }
    }

    /// Places in `Clients.keys`.
    var keys: ClosedRange<Int> {
        switch self {
        case .hot: 2...3
        case .locks: 5...5
        case .mixed, .reads, .writes, .pipelined, .quiet, .applications, .placed, .zoned, .sharded, .moving, .database,
            .files, .evicting, .access, .filling, .tracking, .transactions, .scaled, .scaledDatabase, .scaledFiles,
            .proxied, .proxiedShards, .proxiedFiles:
            0...Clients.keys.count - 1
        }
    }

    /// Requests of one connection under way at once; no more are asked from there on.
    var maxPipeline: Int { self == .pipelined ? 32 : 4 }

    /// Requests asked together, at most.
    var batch: UInt64 { self == .pipelined ? 16 : 3 }

    /// A connection's mean pause between two batches of requests. The larger the cluster, the more connections it has;
    /// what they ask together stays the same.
    func meanPause(nodes: Int) -> Nanoseconds {
        let pause: Nanoseconds =
            [
                .quiet, .placed, .zoned, .sharded, .moving, .database, .files, .evicting, .access, .filling, .tracking,
                .scaled, .scaledDatabase, .scaledFiles, .proxied, .proxiedShards, .proxiedFiles,
            ]
            .contains(self)
            ? .milliseconds(600) : .milliseconds(60)
        return nodes > 3 ? pause * 2 : pause
    }
}
