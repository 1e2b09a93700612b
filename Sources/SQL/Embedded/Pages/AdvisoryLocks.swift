import Formats

/// Locks of which applications alone know what they stand for (`pg_advisory_lock`): migrations and jobs that are to run once take
/// one. They stand in the replicated state, so clients of all nodes exclude each other, whoever leads.
///
/// A process numbers the locks that its sessions take, and gives them back by saying which are left. That of a process which is
/// gone is asked after: each time somebody finds a lock held, `questions` grows, and who holds any says so. Who says nothing loses
/// them.
package struct AdvisoryLocks: Equatable, Sendable {
    /// One number of 64 bits or two of 32: the one never means the other.
    package struct Key: Hashable, Sendable {
        package var isPair: Bool
        package var number: Int64

        package init(isPair: Bool, number: Int64) {
            self.isPair = isPair
            self.number = number
        }
    }

    package struct Owner: Hashable, Sendable {
        package var writer: Lane.Writer
        package var session: Int32

        package init(writer: Lane.Writer, session: Int32) {
            self.writer = writer
            self.session = session
        }
    }

    package struct Hold: Hashable, Sendable {
        package var key: Key
        package var isShared: Bool

        package init(_ key: Key, isShared: Bool) {
            self.key = key
            self.isShared = isShared
        }
    }

    private struct Entry: Equatable, Sendable {
        var hold: Hold
        var owner: Owner
        var number: UInt64
    }

    /// Holds of one database.
    static let limit = 10_000

    private var entries: [Entry] = []
    package private(set) var questions: UInt64 = 0
    /// Signs of the processes that hold any.
    private var signs: [Lane.Writer: UInt64] = [:]

    /// Who keeps the owner from having it; nil: nobody. O(holds).
    package func obstacle(to hold: Hold, for owner: Owner) -> Owner? { self.entry(against: hold, owner)?.owner }

    /// The obstacle's process, and its number for the lock.
    package func holder(of hold: Hold, against owner: Owner) -> (writer: Lane.Writer, number: UInt64)? {
        self.entry(against: hold, owner).map { ($0.owner.writer, $0.number) }
    }

    private func entry(against hold: Hold, _ owner: Owner) -> Entry? {
        self.entries.first { $0.hold.key == hold.key && $0.owner != owner && !($0.hold.isShared && hold.isShared) }
    }

    package func has(_ number: UInt64, of writer: Lane.Writer) -> Bool {
        self.entries.contains { $0.owner.writer == writer && $0.number == number }
    }
    package func holdsAny(_ writer: Lane.Writer) -> Bool { self.entries.contains { $0.owner.writer == writer } }
    package func signs(of writer: Lane.Writer) -> UInt64 { self.signs[writer] ?? 0 }

    // MARK: Commands

    /// What is said of locks, after the head of a `DatabaseCommand`.
    package enum Command: Sendable {
        case take(Hold, session: Int32, number: UInt64)
        /// Of all that the process took up to a number, these are left. What it takes meanwhile has a higher one:
        ///
        /// 1. One of its threads writes down what is left. Another takes a lock.
        /// 2. The log has the lock first, and the list, which lacks it, after that.
        case left([UInt64], through: UInt64)
        /// The process gives no sign.
        case forget(Lane.Writer)

        package var bytes: [UInt8] {
            var out: [UInt8] = []
            switch self {
            case .take(let hold, let session, let number):
                out.append(1)
                out.append(littleEndian: session)
                out.append(littleEndian: number)
                hold.encode(to: &out)
            case .left(let numbers, let last):
                out.append(2)
                out.append(littleEndian: last)
                for number in numbers { out.append(littleEndian: number) }
            case .forget(let writer):
                out.append(3)
                writer.encode(to: &out)
            }
            return out
        }

        /// Nil where they are no such command.
        init?(_ bytes: UnsafeRawBufferPointer) {
            var reader = ByteReader(bytes)
            guard let command = try? Self(&reader) else { return nil }
            self = command
        }

        private init(_ reader: inout ByteReader) throws(MalformedBytes) {
            switch try reader.read(UInt8.self) {
            case 1:
                let (session, number) = (try reader.read(Int32.self), try reader.read(UInt64.self))
                self = .take(try Hold(&reader), session: session, number: number)
            case 2:
                let last = try reader.read(UInt64.self)
                var numbers: [UInt64] = []
                while reader.remaining > 0 { numbers.append(try reader.read(UInt64.self)) }
                self = .left(numbers, through: last)
            case 3: self = .forget(try Lane.Writer(&reader))
            default: throw MalformedBytes("a command for a lock")
            }
        }
    }

    mutating func carryOut(_ command: Command, by writer: Lane.Writer) -> DatabaseReply.Status {
        switch command {
        case .take(let hold, let session, let number):
            let owner = Owner(writer: writer, session: session)
            guard self.obstacle(to: hold, for: owner) == nil else {
                self.questions += 1
                return .over
            }
            guard !self.has(number, of: writer) else { return .done }
            guard self.entries.count < Self.limit else { return .refused }
            self.entries.append(Entry(hold: hold, owner: owner, number: number))
        case .left(let numbers, let last):
            let numbers = Set(numbers)
            self.entries.removeAll { $0.owner.writer == writer && $0.number <= last && !numbers.contains($0.number) }
            self.signs[writer, default: 0] += 1
        case .forget(let gone):
            self.entries.removeAll { $0.owner.writer == gone }
        }
        self.signs = self.signs.filter { self.holdsAny($0.key) }
        return .done
    }

    // MARK: Encoding

    func encode(to out: inout [UInt8]) {
        out.append(littleEndian: self.questions)
        out.append(littleEndian: UInt32(self.entries.count))
        for entry in self.entries {
            entry.owner.writer.encode(to: &out)
            out.append(littleEndian: entry.owner.session)
            out.append(littleEndian: entry.number)
            entry.hold.encode(to: &out)
        }
        let signs = self.signs.sorted { ($0.key.node, $0.key.instance) < ($1.key.node, $1.key.instance) }
        out.append(littleEndian: UInt32(signs.count))
        for (writer, count) in signs {
            writer.encode(to: &out)
            out.append(littleEndian: count)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.questions = try reader.read(UInt64.self)
        for _ in 0..<(try reader.read(UInt32.self)) {
            let owner = Owner(writer: try Lane.Writer(&reader), session: try reader.read(Int32.self))
            let number = try reader.read(UInt64.self)
            self.entries.append(Entry(hold: try Hold(&reader), owner: owner, number: number))
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let writer = try Lane.Writer(&reader)
            self.signs[writer] = try reader.read(UInt64.self)
        }
    }

    package init() {}
}

extension AdvisoryLocks.Hold {
    fileprivate func encode(to out: inout [UInt8]) {
        out.append((self.isShared ? 1 : 0) | (self.key.isPair ? 2 : 0))
        out.append(littleEndian: self.key.number)
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let flags = try reader.read(UInt8.self)
        self.init(.init(isPair: flags & 2 != 0, number: try reader.read(Int64.self)), isShared: flags & 1 != 0)
    }
}
