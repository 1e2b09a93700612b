import Replication

/// A list of crashes, and a list of cases. A case is its command, a list of testimonies, u8 permission or 0, and u8 1 if
/// it is skipped.
///
/// What version 10 has added follows only if there is any: the positions of the crashes that lacked memory, and for each case
/// the nodes that lack memory and those that are to try again.
extension CrashLedger {
    func encode(into out: inout FieldWriter) {
        out.list(self.crashes) { $1.encode(into: &$0) }
        out.list(self.cases) { out, subject in
            subject.command.encode(into: &out)
            out.list(subject.halted) { $1.encode(into: &$0) }
            out.put(subject.permission?.rawValue ?? 0)
            out.put(UInt8(subject.isSkipped ? 1 : 0))
        }
        let crashesForMemory = self.crashes.indices.filter { self.crashes[$0].lackedMemory }
        let hasNewCases = self.cases.contains { !$0.nodesLackingMemory.isEmpty || !$0.retrying.isEmpty }
        guard hasNewCases || !crashesForMemory.isEmpty else { return }
        out.list(crashesForMemory) { $0.put(UInt16($1)) }
        for subject in self.cases {
            out.put(subject.nodesLackingMemory)
            out.put(subject.retrying)
        }
    }

    init?(_ reader: inout FieldReader) {
        func subject(_ reader: inout FieldReader) -> Case? {
            guard let command = Command(&reader), let halted = reader.list({ Testimony(&$0) }),
                let permission = reader.take(UInt8.self), let isSkipped = reader.take(UInt8.self)
            else { return nil }
            return Case(
                command: command, halted: halted, permission: Permission(rawValue: permission),
                isSkipped: isSkipped == 1)
        }
        guard var crashes = reader.list({ Crash(&$0) }), var cases = reader.list(subject) else { return nil }
        if !reader.isAtEnd {
            guard let positions = reader.list({ $0.take(UInt16.self) }) else { return nil }
            for at in crashes.indices { crashes[at].lackedMemory = positions.contains(UInt16(at)) }
            for at in cases.indices {
                guard let lacking = reader.nodes(), let retrying = reader.nodes() else { return nil }
                cases[at].halted = cases[at].halted.map {
                    Testimony(of: $0.node, proof: $0.proof, lacksMemory: lacking.contains($0.node))
                }
                cases[at].retrying = retrying
            }
        }
        self.init(crashes: crashes, cases: cases)
    }
}

/// u32 node, and as u64: run, its token, time, and the length (all ones without one) and hash of both requests.
extension CrashLedger.Crash {
    func encode(into out: inout FieldWriter) {
        out.put(self.node.rawValue)
        for word in [self.run.run, self.run.token, self.time.nanoseconds] { out.put(word) }
        for request in [self.request, self.clientRequest] {
            for word in [request?.length ?? .max, request?.hash ?? 0] { out.put(word) }
        }
    }

    init?(_ reader: inout FieldReader) {
        guard let node = reader.take(UInt32.self), let words = reader.words(7) else { return nil }
        self.node = NodeID(node)
        self.run = RunMark(run: words[0], token: words[1])
        self.time = WallTime(nanoseconds: words[2])
        self.request = words[3] == .max ? nil : Fingerprint(length: words[3], hash: words[4])
        self.clientRequest = words[5] == .max ? nil : Fingerprint(length: words[5], hash: words[6])
    }
}

/// u32 origin, u32 offset, and as u64: run, sequence, group, term and index.
extension CrashLedger.Command {
    func encode(into out: inout FieldWriter) {
        out.put(self.key.origin.rawValue)
        out.put(self.point.offset)
        for word in [self.key.run, self.key.sequence, self.group.rawValue, self.point.entry.term, self.index] {
            out.put(word)
        }
    }

    init?(_ reader: inout FieldReader) {
        guard let origin = reader.take(UInt32.self), let offset = reader.take(UInt32.self), let words = reader.words(5)
        else { return nil }
        self.init(
            CommandKey(origin: NodeID(origin), run: words[0], sequence: words[1]), in: GroupID(rawValue: words[2]),
            at: LogPoint(LogPosition(term: words[3], index: words[4]), offset: offset))
    }
}

/// u32 node, and u64 proof or all ones.
extension CrashLedger.Testimony {
    func encode(into out: inout FieldWriter) {
        out.put(self.node.rawValue)
        out.put(self.proof ?? .max)
    }

    init?(_ reader: inout FieldReader) {
        guard let node = reader.take(UInt32.self), let proof = reader.take(UInt64.self) else { return nil }
        self.init(of: NodeID(node), proof: proof == .max ? nil : proof)
    }
}

/// u8 kind, and a testimony, of which some kinds need only the node or nothing. A retry's nodes follow.
extension CrashLedger.Change {
    func encode(into out: inout FieldWriter) {
        let (kind, node, proof): (UInt8, NodeID, UInt64?) =
            switch self {
            case .halted(let testimony): (testimony.lacksMemory ? 6 : 1, testimony.node, testimony.proof)
            case .withdrawn(let node): (2, node, nil)
            case .resumed(let node): (3, node, nil)
            case .lossAccepted: (4, NodeID(0), nil)
            case .skipped: (5, NodeID(0), nil)
            case .retry: (7, NodeID(0), nil)
            }
        out.put(kind)
        CrashLedger.Testimony(of: node, proof: proof).encode(into: &out)
        if case .retry(let nodes) = self { out.put(nodes) }
    }

    init?(_ reader: inout FieldReader) {
        guard let kind = reader.take(UInt8.self), let testimony = CrashLedger.Testimony(&reader) else { return nil }
        switch kind {
        case 1: self = .halted(testimony)
        case 2: self = .withdrawn(testimony.node)
        case 3: self = .resumed(testimony.node)
        case 4: self = .lossAccepted
        case 5: self = .skipped
        case 6: self = .halted(CrashLedger.Testimony(of: testimony.node, proof: testimony.proof, lacksMemory: true))
        case 7:
            guard let nodes = reader.nodes() else { return nil }
            self = .retry(nodes)
        default: return nil
        }
    }
}

/// u64 length and u64 hash.
extension Fingerprint {
    func encode(into out: inout FieldWriter) {
        out.put(self.length)
        out.put(self.hash)
    }

    init?(_ reader: inout FieldReader) {
        guard let words = reader.words(2) else { return nil }
        self.init(length: words[0], hash: words[1])
    }
}

extension FieldReader {
    fileprivate mutating func words(_ count: Int) -> [UInt64]? {
        let words = (0..<count).compactMap { _ in self.take(UInt64.self) }
        return words.count == count ? words : nil
    }
}
