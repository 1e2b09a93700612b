import Replication

extension CommandTable {
    /// The arguments are a key that leads to the shard, an `InstallStep`, the u64 ID of the installation, the u64 number
    /// of pieces before this step, and a piece. A piece has the form of a command whose arguments are commands.
    static let installing: [CommandSpec] = [
        CommandSpec(.install, "kintsugi.install", 6, .internal, grows: true, keys: (1, 1, 1))
    ]
}

/// How a restore gives a cache its contents (docs/decisions/0081-installing-what-was-replayed.md). A step that is
/// repeated has no further effect, and gets the same reply.
package enum InstallStep: UInt8, Sendable {
    /// Runs a piece at once, in a cache that has no clients yet.
    case run = 1
    /// Keeps a piece where no client sees it.
    case hold = 2
    /// Runs all held pieces as one command.
    case finish = 3
    /// Forgets them.
    case cancel = 4
}

struct InstallRequest {
    let step: InstallStep
    let id: UInt64
    let number: UInt64
    let piece: UnsafeRawBufferPointer

    init?(_ command: CommandReader) {
        let arguments = command.remainingArguments
        guard arguments.count == 5, arguments[1].count == 1, let step = InstallStep(rawValue: arguments[1][0]),
            let id = UInt64(littleEndianBytes: arguments[2]), let number = UInt64(littleEndianBytes: arguments[3])
        else { return nil }
        self.step = step
        self.id = id
        self.number = number
        self.piece = arguments[4]
    }
}

/// How far a cache's latest installation has come. It is a record of the state, beside the held pieces.
struct Installation {
    /// After so many milliseconds without a step, its restore counts as dead.
    static let patience: UInt64 = 600_000
    static let maxFailureBytes = 200
    private static let numberCount = 5

    let id: UInt64
    /// How many pieces have arrived.
    var received: UInt64 = 0
    /// How many of them have run. The others are held.
    var completed: UInt64 = 0
    /// Of the held pieces.
    var heldBytes = 0
    /// The steady time of its last step.
    var lastStep: UInt64 = 0
    /// The first error that one of its commands has met, or nothing.
    var failure: [UInt8] = []

    init(id: UInt64) { self.id = id }

    init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count >= Self.numberCount * 8 else { return nil }
        func number(_ at: Int) -> UInt64 {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: at * 8, as: UInt64.self))
        }
        self.id = number(0)
        self.received = number(1)
        self.completed = number(2)
        self.heldBytes = Int(clamping: number(3))
        self.lastStep = number(4)
        self.failure = Array(bytes[(Self.numberCount * 8)...])
    }

    var encoded: [UInt8] {
        let numbers = [self.id, self.received, self.completed, UInt64(self.heldBytes), self.lastStep]
        return numbers.flatMap(\.littleEndianBytes) + self.failure
    }
}
