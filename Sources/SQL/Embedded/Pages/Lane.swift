import Formats
package import Replication

/// The right to write, which one process has at a time. It keeps it until another one asks, so that a node whose clients
/// write pays for it once.
///
/// It stands in the replicated state, and each commit names the tenure that it was made in. So a process that lost the lane
/// without knowing it changes nothing, however late its commit arrives: nobody needs a clock to be right.
package struct Lane: Equatable, Sendable {
    /// A process that runs SQL: a node's, told from its earlier ones by a random number.
    package struct Writer: Hashable, Sendable {
        package var node: NodeID
        package var instance: UInt64

        package init(node: NodeID, instance: UInt64) {
            self.node = node
            self.instance = instance
        }
    }

    /// How far a writer came in a tenure.
    package struct Record: Equatable, Sendable {
        package var writer: Writer
        package var tenure: UInt64
        package var commits: UInt64 = 0
    }

    package private(set) var holder: Record?
    /// First come, first served; one for each node at most.
    package private(set) var waiting: [Writer] = []
    /// Of each node its last tenure that is over, in the order of nodes: so it learns what became of its last commit.
    package private(set) var past: [Record] = []
    package private(set) var lastTenure: UInt64 = 0
    /// Grows with each sign that the holder is alive.
    package private(set) var pulse: UInt64 = 0

    package init() {}

    /// - Returns: the last tenure of this writer, also where it is over.
    package func record(of writer: Writer) -> Record? {
        self.holder?.writer == writer ? self.holder : self.past.first { $0.writer == writer }
    }

    mutating func ask(_ writer: Writer) {
        // An earlier process of the same node is no more.
        self.waiting.removeAll { $0.node == writer.node && $0 != writer }
        if let holder = self.holder, holder.writer.node == writer.node, holder.writer != writer { self.end() }
        guard self.holder?.writer != writer, !self.waiting.contains(writer) else { return }
        self.waiting.append(writer)
        if self.holder == nil { self.next() }
    }

    mutating func committed() {
        self.holder?.commits += 1
        self.pulse += 1
    }

    mutating func keep() { self.pulse += 1 }

    /// The tenure is over, and the next in line has the lane.
    mutating func end() {
        guard let holder = self.holder else { return }
        self.past.removeAll { $0.writer.node == holder.writer.node }
        let place = self.past.firstIndex { $0.writer.node > holder.writer.node } ?? self.past.count
        self.past.insert(holder, at: place)
        self.holder = nil
        self.next()
    }

    private mutating func next() {
        self.pulse += 1
        guard !self.waiting.isEmpty else { return }
        self.lastTenure += 1
        self.holder = Record(writer: self.waiting.removeFirst(), tenure: self.lastTenure)
    }
}

extension Lane {
    func encode(to out: inout [UInt8]) {
        out.append(littleEndian: self.lastTenure)
        out.append(littleEndian: self.pulse)
        out.append(self.holder == nil ? 0 : 1)
        if let holder = self.holder { holder.encode(to: &out) }
        out.append(littleEndian: UInt32(self.past.count))
        for record in self.past { record.encode(to: &out) }
        out.append(littleEndian: UInt32(self.waiting.count))
        for writer in self.waiting { writer.encode(to: &out) }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.lastTenure = try reader.read(UInt64.self)
        self.pulse = try reader.read(UInt64.self)
        if try reader.read(UInt8.self) != 0 { self.holder = try Record(&reader) }
        for _ in 0..<(try reader.read(UInt32.self)) { self.past.append(try Record(&reader)) }
        for _ in 0..<(try reader.read(UInt32.self)) { self.waiting.append(try Writer(&reader)) }
    }
}

extension Lane.Writer {
    func encode(to out: inout [UInt8]) {
        out.append(littleEndian: self.node.rawValue)
        out.append(littleEndian: self.instance)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.node = NodeID(try reader.read(UInt32.self))
        self.instance = try reader.read(UInt64.self)
    }
}

extension Lane.Record {
    func encode(to out: inout [UInt8]) {
        self.writer.encode(to: &out)
        out.append(littleEndian: self.tenure)
        out.append(littleEndian: self.commits)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.writer = try Lane.Writer(&reader)
        self.tenure = try reader.read(UInt64.self)
        self.commits = try reader.read(UInt64.self)
    }
}
