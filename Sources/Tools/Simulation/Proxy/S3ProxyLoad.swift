import Files
import Replication

/// The workload `proxied-files`: applications that never retry, behind one proxy. Each works in rounds on keys of its own, so it
/// knows every answer in advance, and what the bucket must hold in the end.
final class S3ProxyLoad: FilesPart, SimulatedLoad {
    private typealias Next = () throws -> Void

    private static let applications = 3

    private lazy var proxy = SimulatedS3Proxy(self.world)
    private var lastRound: UInt64 = 0
    /// The applications that have not finished a round since the healing.
    private var unserved = Set(0..<S3ProxyLoad.applications)
    /// What the answers have promised for good. Nil stands for no object.
    private var objects: [(key: [UInt8], tag: EntityTag?)] = []
    private var uploads: [(key: [UInt8], number: UInt64)] = []

    func begin() {
        self.proxy.begin()
        for application in 0..<Self.applications { self.pause(application) }
    }

    private func pause(_ application: Int) {
        self.after(.milliseconds(5) + self.random.below(.milliseconds(80))) {
            guard self.phase != .done, self.unserved.contains(application) else { return }
            guard self.files.group != nil else { return self.pause(application) }
            let isHealed = self.phase != .faults
            try self.playRound {
                if isHealed { self.unserved.remove(application) }
                self.pause(application)
            }
        }
    }

    // MARK: Rounds

    private func playRound(then end: @escaping Next) throws {
        self.lastRound += 1
        let key = Array("proxied/\(self.lastRound)".utf8)
        switch self.random.below(4) {
        case 0: try self.overwrite(key, then: end)
        case 1: try self.removeInSteps(key, then: end)
        case 2: try self.copyWhileDeleting(key, then: end)
        default: try self.beginUpload(then: end)
        }
    }

    /// A conditional PUT has to win, and no late copy of a PUT may undo the next one.
    private func overwrite(_ key: [UInt8], then end: @escaping Next) throws {
        try self.put(key, 1, .absent, orElse: end) {
            try self.put(key, 2, .none, orElse: end) {
                try self.put(key, 3, .tag(Self.tag(2)), orElse: end) {
                    self.objects.append((key, Self.tag(3)))
                    try self.download(key, expecting: Self.tag(3), then: end)
                }
            }
        }
    }

    /// A step that ran twice would find its object gone.
    private func removeInSteps(_ key: [UInt8], then end: @escaping Next) throws {
        let keys = [key, key + [0]]
        try self.put(keys[0], 1, .none, orElse: end) {
            try self.put(keys[1], 1, .none, orElse: end) {
                try self.change(.change(keys.map { .remove([$0], .present) }), orElse: end) { replies in
                    guard replies == [.removed([nil]), .removed([nil])] else {
                        throw Violation(.exactlyOnce, "deletions through the proxy give \(replies)")
                    }
                    self.objects += keys.map { ($0, nil) }
                    try end()
                }
            }
        }
    }

    /// The copy exists if and only if its answer says so.
    private func copyWhileDeleting(_ key: [UInt8], then end: @escaping Next) throws {
        let source = key + [0]
        try self.put(source, 1, .none, orElse: end) {
            self.after(self.random.below(.milliseconds(4))) {
                try self.change(.change([.remove([source], .none)]), orElse: {}, then: { _ in })
            }
            try self.change(.copy(from: source, to: key), orElse: end) { replies in
                self.objects.append((key, replies == [.refused(.noSuchKey)] ? nil : Self.tag(1)))
                try end()
            }
        }
    }

    private func beginUpload(then end: @escaping Next) throws {
        // `SimulatedMount.checkOrder` compares the uploads whose keys begin with the same two bytes.
        let key = [0x80 | UInt8(truncatingIfNeeded: self.lastRound >> 8), UInt8(truncatingIfNeeded: self.lastRound)]
        try self.change(.change([.beginUpload(key: key, metadata: [])]), orElse: end) { replies in
            guard case .begun(let upload)? = replies.first else {
                throw Violation(.proxyHidesFaults, "an upload through the proxy begins with \(replies)")
            }
            self.uploads.append((key, upload))
            try end()
        }
    }

    // MARK: Requests

    private static func tag(_ value: UInt64) -> EntityTag { EntityTag(md5: Hash128(low: value, high: 0)) }

    private func put(
        _ key: [UInt8], _ value: UInt64, _ condition: Condition, orElse end: @escaping Next, then next: @escaping Next
    ) throws {
        let put = FilesCommand.write(.bytes([]), to: .object(key: key, condition), Self.tag(value), metadata: [])
        try self.change(.change([put]), orElse: end) { replies in
            guard case .written(let file)? = replies.first, file.tag == Self.tag(value) else {
                throw Violation(.exactlyOnce, "the PUT \(value) through the proxy gives \(replies)")
            }
            try next()
        }
    }

    /// - Parameter end: gives the round up after an error that the proxy may give.
    private func change(
        _ request: SimulatedS3Request, orElse end: @escaping Next, then take: @escaping ([FilesReply]) throws -> Void
    ) throws {
        try self.proxy.send(request) { outcome in
            if case .replies(let replies) = outcome { return try take(replies) }
            guard !self.proxy.hasKeptItsHistory else {
                throw Violation(.proxyHidesFaults, "the proxy fails \(request)")
            }
            try end()
        }
    }

    private func download(_ key: [UInt8], expecting tag: EntityTag, then end: @escaping Next) throws {
        try self.proxy.send(.download(key)) { outcome in
            guard case .downloaded(let items) = outcome,
                items.elementsEqual(0..<SimulatedS3Request.downloadLength, by: { $0.tag == tag && $0.offset == $1 })
            else { throw Violation(.exactlyOnce, "a download through the proxy gives \(outcome)") }
            try end()
        }
    }

    // MARK: The end

    var lack: String? { self.unserved.isEmpty ? nil : "S3 answers through the proxy" }

    func checkEnd() throws {
        let node = self.present[0]
        for (key, promised) in self.objects {
            var tag: EntityTag?
            if case .object(let file, _, _, _)? = self.files.ask(.object(key: key, .all, limit: 0), at: node) {
                tag = file.tag
            }
            guard tag == promised else {
                let name = String(decoding: key, as: UTF8.self)
                throw Violation(.exactlyOnce, "\(name) is \(tag as Any), but the proxy has said \(promised as Any)")
            }
        }
        for (key, number) in self.uploads {
            let query = FilesQuery.uploads(prefix: key, afterKey: [], afterUpload: 0, limit: 2)
            guard case .uploads(let found, _)? = self.files.ask(query, at: node), found.map(\.number) == [number] else {
                throw Violation(.exactlyOnce, "the upload \(number) of the proxy is not the only one of its key")
            }
        }
    }
}
