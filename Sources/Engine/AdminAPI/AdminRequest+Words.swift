/// Requests as the arguments of `KINTSUGI` in the Redis protocol. Keywords may be in any case.
extension AdminRequest {
    package init(words: [String]) throws(AdminError) {
        let rest = Array(words.dropFirst())
        switch (words.first?.uppercased(), rest.count) {
        case ("STATUS", 0): self = .status
        case ("REPORT", 0): self = .report
        case ("REPORT", 1) where rest[0].uppercased() == "ALL": self = .reports
        case ("INCIDENTS", 0): self = .incidents
        case ("INCIDENTS", 1) where rest[0].uppercased() == "LATEST": self = .latestIncidents
        case ("SCRUB", 0): self = .scrub(now: false)
        case ("SCRUB", 1) where rest[0].uppercased() == "NOW": self = .scrub(now: true)
        case ("RESUME", 0): self = .resume
        case ("TRANSFER", 1): self = .transfer(group: rest[0], to: nil)
        case ("TRANSFER", 2):
            guard let node = Int(rest[1]) else { throw .refused("no node has the number '\(rest[1])'") }
            self = .transfer(group: rest[0], to: node)
        case ("SPACE", _): self = .space(try SpaceRequest(words: rest))
        case ("NODE", _): self = .node(try NodeRequest(words: rest))
        case ("QUARANTINE", _): self = .quarantine(try QuarantineRequest(words: rest))
        case ("FILES", _): self = .files(try FilesRequest(words: rest))
        case ("USER", _): self = .user(try UserRequest(words: rest))
        case ("KEY", 1) where rest[0].uppercased() == "ROTATE": self = .rotateKey
        case ("CA", _): self = .authority(try AuthorityRequest(words: rest))
        case ("BALANCE", 0...1): self = .balance(mode: rest.first?.lowercased())
        case ("AUDIT", 0): self = .audit
        case ("UNBAN", 1):
            guard let incident = UInt64(rest[0]) else { throw .refused("no incident has the number '\(rest[0])'") }
            self = .unban(incident: incident)
        case ("BACKUP", _): self = .backup(try BackupRequest(words: rest))
        default:
            throw .refused(
                "usage: KINTSUGI STATUS | INCIDENTS [LATEST] | FILES … | NODE … | QUARANTINE … | REPORT [ALL] | RESUME | SCRUB [NOW] | SPACE … | TRANSFER group [node] | USER … | KEY ROTATE | CA … | AUDIT | BACKUP … | BALANCE [on|leaders|off] | UNBAN incident"
            )
        }
    }

    package var words: [String] {
        switch self {
        case .status: ["STATUS"]
        case .report: ["REPORT"]
        case .reports: ["REPORT", "ALL"]
        case .incidents: ["INCIDENTS"]
        case .latestIncidents: ["INCIDENTS", "LATEST"]
        case .scrub(let now): now ? ["SCRUB", "NOW"] : ["SCRUB"]
        case .resume: ["RESUME"]
        case .transfer(let group, nil): ["TRANSFER", group]
        case .transfer(let group, let node?): ["TRANSFER", group, "\(node)"]
        case .space(let request): ["SPACE"] + request.words
        case .node(let request): ["NODE"] + request.words
        case .quarantine(let request): ["QUARANTINE"] + request.words
        case .files(let request): ["FILES"] + request.words
        case .user(let request): ["USER"] + request.words
        case .rotateKey: ["KEY", "ROTATE"]
        case .authority(let request): ["CA"] + request.words
        case .balance(nil): ["BALANCE"]
        case .balance(let mode?): ["BALANCE", mode]
        case .audit: ["AUDIT"]
        case .unban(let incident): ["UNBAN", "\(incident)"]
        case .backup(let request): ["BACKUP"] + request.words
        }
    }
}

extension SpaceRequest {
    package static let usage = AdminError.refused(
        "usage: KINTSUGI SPACE LIST | DROP name | PROTECT name | UNPROTECT name | SWAP name… | COPY name | RECOVER name nodes | REBUILD name node | UPGRADE name version [DRY-RUN] | RETRY name | SKIP name ACCEPT-LOSS | ALTER name [STRATEGY s] [COPIES n] [MIN-COPIES n] [MAX-LAG entries,bytes,milliseconds] | CREATE name [KIND k] [SHARDS n] [STRATEGY s] [COPIES n] [MIN-COPIES n] [MAX-LAG entries,bytes,milliseconds]; the last two with [MAXMEMORY bytes] [MAXMEMORY-POLICY p] [MAX-DISK bytes] [FORCE YES] [EXTENSION name]… [UPDATE-EXTENSION name]… [DROP-EXTENSION name]… [SET name=value]… [LOCALE l] [ALLOW-ROLES YES|NO] [LOGICAL-DECODING YES|NO]"
    )

    fileprivate init(words: [String]) throws(AdminError) {
        switch (words.first?.uppercased(), words.count) {
        case ("LIST", 1): self = .list
        case ("DROP", 2): self = .drop(name: words[1])
        case ("DROP", 3) where words[2].uppercased() == "FORCE": self = .forceDrop(name: words[1])
        case ("SWAP", 2...): self = .swap(staged: Array(words.dropFirst()))
        case ("CONVERT", 3): self = .convert(staged: words[1], keptAs: words[2])
        case ("PROTECT", 2): self = .protect(name: words[1], isOn: true)
        case ("UNPROTECT", 2): self = .protect(name: words[1], isOn: false)
        case ("LIST", 2): self = .find(name: words[1])
        case ("COPY", 2): self = .copy(name: words[1])
        case ("RECOVER", 3):
            self = .recover(name: words[1], compared: words[2].split(separator: ",").compactMap { Int($0) })
        case ("RETRY", 2): self = .retry(name: words[1])
        case ("SKIP", 3) where words[2].uppercased() == "ACCEPT-LOSS": self = .skip(name: words[1])
        case ("REBUILD", 3):
            guard let node = Int(words[2]) else { throw Self.usage }
            self = .rebuild(name: words[1], node: node)
        case ("UPGRADE", 3...4):
            guard let version = Int(words[2]), words.count == 3 || words[3].uppercased() == "DRY-RUN" else {
                throw Self.usage
            }
            self = .upgrade(name: words[1], version: version, isDryRun: words.count == 4)
        case ("CREATE", 2...):
            let (kind, settings) = try Self.options(words.dropFirst(2))
            self = .create(name: words[1], kind: kind, settings: settings)
        case ("ALTER", 4...):
            let (kind, settings) = try Self.options(words.dropFirst(2))
            guard kind == nil, settings.number == nil, settings.postgresVersion == nil, settings.replaces == nil,
                settings.origin == nil
            else {
                throw Self.usage
            }
            self = .alter(name: words[1], settings: settings)
        default: throw Self.usage
        }
    }

    private static func options(_ words: ArraySlice<String>) throws(AdminError) -> (kind: KindName?, SpaceSettings) {
        var (rest, kind, settings) = (words, KindName?.none, SpaceSettings())
        while let option = rest.popFirst()?.uppercased() {
            guard let value = rest.popFirst() else { throw Self.usage }
            switch (option, Int(value)) {
            case ("KIND", _): kind = KindName(value)
            case ("NUMBER", let number?): settings.number = number
            case ("POSTGRES-VERSION", let version?): settings.postgresVersion = version
            case ("REPLACES", _): settings.replaces = value
            case ("ORIGIN", _): settings.origin = value
            case ("SHARDS", let shards?): settings.shards = shards
            case ("STRATEGY", _): settings.strategy = StrategyName(value)
            case ("COPIES", let copies?): settings.copies = copies
            case ("MIN-COPIES", let copies?): settings.minCopies = copies
            case ("MAXMEMORY", let bytes?): settings.maxMemory = bytes
            case ("MAXMEMORY-POLICY", _): settings.maxMemoryPolicy = value
            case ("MAX-DISK", let bytes?): settings.maxDisk = bytes
            case ("READS", _): settings.reads = value
            case ("FORCE", _) where value.uppercased() == "YES": settings.isForced = true
            case ("EXTENSION", _): settings.extensions = (settings.extensions ?? []) + [value]
            case ("UPDATE-EXTENSION", _): settings.updatedExtensions = (settings.updatedExtensions ?? []) + [value]
            case ("DROP-EXTENSION", _): settings.droppedExtensions = (settings.droppedExtensions ?? []) + [value]
            case ("LOCALE", _): settings.locale = value
            case ("ALLOW-ROLES", _): settings.allowsRoles = try Self.isYes(value)
            case ("LOGICAL-DECODING", _): settings.decodes = try Self.isYes(value)
            case ("SET", _): settings.parameters = (settings.parameters ?? []) + [value]
            case ("MAX-LAG", _):
                let parts = value.split(separator: ",").compactMap { UInt64($0) }
                guard parts.count == 3 else { throw Self.usage }
                settings.maxLag = SpaceSettings.Lag(writes: parts[0], bytes: parts[1], milliseconds: parts[2])
            default: throw Self.usage
            }
        }
        return (kind, settings)
    }

    private static func isYes(_ word: String) throws(AdminError) -> Bool {
        guard ["YES", "NO"].contains(word.uppercased()) else { throw Self.usage }
        return word.uppercased() == "YES"
    }

    fileprivate var words: [String] {
        switch self {
        case .list: ["LIST"]
        case .drop(let name): ["DROP", name]
        case .forceDrop(let name): ["DROP", name, "FORCE"]
        case .swap(let staged): ["SWAP"] + staged
        case .convert(let staged, let keptName): ["CONVERT", staged, keptName]
        case .protect(let name, let isOn): [isOn ? "PROTECT" : "UNPROTECT", name]
        case .find(let name): ["LIST", name]
        case .copy(let name): ["COPY", name]
        case .recover(let name, let compared): ["RECOVER", name, compared.map { "\($0)" }.joined(separator: ",")]
        case .retry(let name): ["RETRY", name]
        case .skip(let name): ["SKIP", name, "ACCEPT-LOSS"]
        case .rebuild(let name, let node): ["REBUILD", name, "\(node)"]
        case .upgrade(let name, let version, let isDryRun):
            ["UPGRADE", name, "\(version)"] + (isDryRun ? ["DRY-RUN"] : [])
        case .create(let name, nil, let settings): ["CREATE", name] + settings.words
        case .create(let name, let kind?, let settings): ["CREATE", name, "KIND", kind.text] + settings.words
        case .alter(let name, let settings): ["ALTER", name] + settings.words
        }
    }
}

extension SpaceSettings {
    fileprivate var words: [String] {
        var words: [String] = []
        if let strategy { words += ["STRATEGY", strategy.text] }
        if let number { words += ["NUMBER", "\(number)"] }
        if let postgresVersion { words += ["POSTGRES-VERSION", "\(postgresVersion)"] }
        if let replaces { words += ["REPLACES", replaces] }
        if let origin { words += ["ORIGIN", origin] }
        if let shards { words += ["SHARDS", "\(shards)"] }
        if let copies { words += ["COPIES", "\(copies)"] }
        if let minCopies { words += ["MIN-COPIES", "\(minCopies)"] }
        if let maxMemory { words += ["MAXMEMORY", "\(maxMemory)"] }
        if let maxMemoryPolicy { words += ["MAXMEMORY-POLICY", maxMemoryPolicy] }
        if let maxDisk { words += ["MAX-DISK", "\(maxDisk)"] }
        if let reads { words += ["READS", reads] }
        if self.isForced == true { words += ["FORCE", "YES"] }
        for name in self.extensions ?? [] { words += ["EXTENSION", name] }
        for name in self.updatedExtensions ?? [] { words += ["UPDATE-EXTENSION", name] }
        for name in self.droppedExtensions ?? [] { words += ["DROP-EXTENSION", name] }
        if let locale { words += ["LOCALE", locale] }
        if let allowsRoles { words += ["ALLOW-ROLES", allowsRoles ? "YES" : "NO"] }
        if let decodes { words += ["LOGICAL-DECODING", decodes ? "YES" : "NO"] }
        for parameter in self.parameters ?? [] { words += ["SET", parameter] }
        if let maxLag { words += ["MAX-LAG", "\(maxLag.writes),\(maxLag.bytes),\(maxLag.milliseconds)"] }
        return words
    }
}

extension NodeRequest {
    fileprivate init(words: [String]) throws(AdminError) {
        var words = words
        var options: Set<String> = []
        while words.count > 1, let last = words.last?.uppercased(), ["FORCE", "DRY-RUN", "SPARE"].contains(last) {
            options.insert(last)
            words.removeLast()
        }
        let isSpare = options.remove("SPARE") != nil
        // There is no node 0, and the refusal lists those that there are.
        let node = words.dropFirst().first.flatMap { Int($0) } ?? 0
        let (isForced, isDryRun) = (options.contains("FORCE"), options.contains("DRY-RUN"))
        func change(_ change: Change) -> NodeRequest { .change(change, isForced: isForced, isDryRun: isDryRun) }
        switch (words.first?.uppercased(), words.count) {
        case ("LIST", 1) where options.isEmpty && !isSpare: self = .list
        case ("ADD", 2) where options.isEmpty: self = .add(node: words[1], isSpare: isSpare)
        case ("REMOVE", 2) where !isSpare: self = change(.remove(node: node))
        case ("DRAIN", 2) where !isSpare: self = change(.drain(node: node))
        case ("RESUME", 2) where !isSpare: self = change(.undrain(node: node))
        case ("REPLACE", 4) where words[2].uppercased() == "WITH" && !isSpare:
            self = change(.replace(node: node, with: Int(words[3]) ?? 0))
        default:
            throw .refused(
                "usage: KINTSUGI NODE LIST | ADD n=host:port [SPARE] | REMOVE n | REPLACE n WITH m | DRAIN n | RESUME n; the last four with [FORCE] [DRY-RUN]"
            )
        }
    }

    fileprivate var words: [String] {
        switch self {
        case .list: return ["LIST"]
        case .add(let node, let isSpare): return isSpare ? ["ADD", node, "SPARE"] : ["ADD", node]
        case .change(let change, let isForced, let isDryRun):
            var words: [String] =
                switch change {
                case .remove(let node): ["REMOVE", "\(node)"]
                case .replace(let node, let successor): ["REPLACE", "\(node)", "WITH", "\(successor)"]
                case .drain(let node): ["DRAIN", "\(node)"]
                case .undrain(let node): ["RESUME", "\(node)"]
                }
            if isForced { words.append("FORCE") }
            if isDryRun { words.append("DRY-RUN") }
            return words
        }
    }
}

extension QuarantineRequest {
    package static let usage = AdminError.refused(
        "usage: KINTSUGI QUARANTINE LIST | SHOW id | REPLAY id [DRY-RUN] | DROP id, with an id as in q-12")

    fileprivate init(words: [String]) throws(AdminError) {
        switch (words.first?.uppercased(), words.count) {
        case ("LIST", 1): self = .list
        case ("SHOW", 2): self = .show(id: words[1])
        case ("REPLAY", 2): self = .replay(id: words[1], isDryRun: false)
        case ("REPLAY", 3) where words[2].uppercased() == "DRY-RUN": self = .replay(id: words[1], isDryRun: true)
        case ("DROP", 2): self = .drop(id: words[1])
        default: throw Self.usage
        }
    }

    fileprivate var words: [String] {
        switch self {
        case .list: ["LIST"]
        case .show(let id): ["SHOW", id]
        case .replay(let id, let isDryRun): isDryRun ? ["REPLAY", id, "DRY-RUN"] : ["REPLAY", id]
        case .drop(let id): ["DROP", id]
        }
    }
}

extension FilesRequest {
    fileprivate init(words: [String]) throws(AdminError) {
        switch (words.first?.uppercased(), words.dropFirst().first?.uppercased(), words.count) {
        case ("ENV", _, 1): self = .environment
        case ("DF", _, 1): self = .usage
        case ("CHECK", _, 2): self = .check(space: words[1])
        case ("KEY", "LIST", 2): self = .listKeys
        case ("KEY", "CREATE", 4) where ["read", "write"].contains(words[3]):
            self = .createKey(space: words[2], mayWrite: words[3] == "write")
        case ("KEY", "DROP", 3): self = .dropKey(id: words[2])
        case ("SNAPSHOT", "LIST", 3): self = .listSnapshots(space: words[2])
        case ("SNAPSHOT", "TAKE", 4): self = .takeSnapshot(space: words[2], label: words[3])
        case ("SNAPSHOT", "DROP", 4): self = .dropSnapshot(space: words[2], label: words[3])
        default:
            throw .refused(
                "usage: KINTSUGI FILES ENV | DF | CHECK space | KEY LIST | KEY CREATE space read|write | KEY DROP key | SNAPSHOT LIST space | SNAPSHOT TAKE|DROP space name"
            )
        }
    }

    fileprivate var words: [String] {
        switch self {
        case .environment: ["ENV"]
        case .usage: ["DF"]
        case .check(let space): ["CHECK", space]
        case .listKeys: ["KEY", "LIST"]
        case .createKey(let space, let mayWrite): ["KEY", "CREATE", space, mayWrite ? "write" : "read"]
        case .dropKey(let id): ["KEY", "DROP", id]
        case .listSnapshots(let space): ["SNAPSHOT", "LIST", space]
        case .takeSnapshot(let space, let label): ["SNAPSHOT", "TAKE", space, label]
        case .dropSnapshot(let space, let label): ["SNAPSHOT", "DROP", space, label]
        }
    }
}
