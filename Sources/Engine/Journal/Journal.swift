public import Formats
import Glibc
package import Platform
import Replication
public import Synchronization

public enum JournalCompletion: Sendable {
    /// All batches up to this ticket are durable. `bytes`: what the disk got since this was last said.
    case durable(ticket: UInt64, bytes: Int)
    /// The disk refuses: of what was submitted up to this ticket the hard states are durable, the rest is not.
    case promised(ticket: UInt64)
    /// The disk refused even after a new segment was tried. What was submitted and is not confirmed is kept and tried
    /// again; `canPromise`: hard states are still written.
    case failed(JournalFault, canPromise: Bool, text: String)
    /// What waited is being written again.
    case recovered
}

/// What was promised on this disk is not known any more: the node must not go on under its name.
public struct JournalLost: Error, Sendable {
    /// Half a sentence.
    public var reason: String
    public var damage: [JournalDamage]
}

/// A node's journal: one for all its groups. One thread of its own writes; what is submitted during a sync is the next
/// batch, so that one fdatasync serves everything that waited.
public final class Journal: Sendable {
    private struct State {
        var waiting: [(records: [JournalRecord], ticket: UInt64, beginsSegment: Bool)] = []
        var isClosing = false
    }

    package let directory: String
    private let state = Mutex(State())
    private let layout = Mutex(JournalWriter.Layout())
    private let signal = Signal()
    private let thread: JoinableThread
    /// A segment file that is made before it is needed: 16 MiB take the disk some 50 ms, which no write should wait for.
    private let ahead = Mutex(Ahead.none)

    private enum Ahead {
        case none
        case making(JoinableThread)
        case made(JoinableThread, UInt32)
        /// The disk refused. The journal finds out by itself when it needs the file.
        case failed(JoinableThread)
    }

    /// When the thread began its current write, or other work on the disk (CLOCK_BOOTTIME nanoseconds); 0 while it is idle.
    public let oldestUnfinishedSync = Atomic<UInt64>(0)

    /// Reads the journal in `directory`, writes again what no later batch proves durable, and starts the thread.
    ///
    /// - Parameter completion: called on the journal's thread.
    /// - Throws: `FileError`; `JournalLost`, with nothing changed, where what was promised here is not known any more.
    public static func open(
        directory: String, identity: JournalIdentity, segmentBytes: Int,
        completion: @escaping @Sendable (JournalCompletion) -> Void
    ) throws -> (Journal, RecoveredJournal) {
        try Files.makeDirectory(directory)
        var (recovered, blank) = try Self.recover(directory: directory, identity: identity)
        if let reason = recovered.lost { throw JournalLost(reason: reason, damage: recovered.damage) }
        // A file whose making was cut short has not yet its name: nothing is in it.
        for name in try Files.names(in: directory) where name.hasSuffix(SegmentFiles.unfinished) {
            unlink(directory + "/" + name)
        }
        var writer = JournalWriter(identity: identity, segmentBytes: segmentBytes, recovered: recovered)
        for file in blank { writer.addFree(file) }
        let files = SegmentFiles(directory: directory, identity: identity, segmentBytes: segmentBytes)
        for name in try Files.names(in: directory) {
            var status = stat()
            guard let file = SegmentFiles.number(of: name), stat(directory + "/" + name, &status) == 0 else { continue }
            if status.st_size < segmentBytes { writer.neverReuse(file) }
        }
        let small = writer.needsNewFile ? SpareRoom.smallSegment(in: directory, segmentBytes: segmentBytes) : nil
        // What is read is not thereby durable: a process killed between write and sync finds its bytes in the page
        // cache. Before anything is promised on them they are written again, in a fresh segment, and synced.
        if !recovered.unproved.isEmpty || recovered.segments.isEmpty || small != nil {
            try files.perform(
                writer.plan(recovered.unproved, newFileBlocks: small.map { $0 / JournalFormat.blockBytes }))
            for file in writer.takeSurplus(keeping: 2) { unlink(directory + "/" + SegmentFiles.name(of: file)) }
        }
        recovered.unproved = []
        let journal = Journal(directory: directory)
        let disk = files
        // The batch that was just planned is durable.
        journal.layout.withLock { $0 = writer.layout(isWriting: false) }
        let start = JournalPipeline(
            writer: writer, maxBatchBytes: min(JournalFormat.maxBatchBytes, segmentBytes / 4),
            hasReserve: files.ensureReserve())
        journal.thread.start(name: "journal") { [journal] in
            var pipeline = start
            journal.run(&pipeline, disk, completion)
        }
        return (journal, recovered)
    }

    /// Reads a journal without changing anything. Also gives the files that hold nothing of it.
    package static func recover(
        directory: String, identity: JournalIdentity
    ) throws(FileError) -> (RecoveredJournal, blank: [UInt32]) {
        // Listed first: beside a running node a later head might name a segment that was not read.
        let names = try Files.names(in: directory)
        var recovered = RecoveredJournal(
            try Self.scan(directory: directory, identity: identity).map { ($0.file, $0.scan) })
        recovered.checkHead(among: names)
        return (recovered, recovered.blankFiles)
    }

    /// Each segment file with what it holds. One at a time in memory.
    static func scan(
        directory: String, identity: JournalIdentity
    ) throws(FileError) -> [(file: UInt32, size: Int, scan: SegmentScan)] {
        var scans: [(file: UInt32, size: Int, scan: SegmentScan)] = []
        for name in try Files.names(in: directory) {
            guard let file = SegmentFiles.number(of: name) else { continue }
            let bytes = try Files.readAround(directory + "/" + name)
            let scan = bytes.withUnsafeBytes { SegmentScan($0, identity: identity) }
            scans.append((file, bytes.count, scan))
        }
        return scans
    }

    private init(directory: String) {
        self.directory = directory
        self.thread = JoinableThread()
    }

    /// The live segments as far as they are durable, for whoever reads them beside the journal's thread (`Scrubber`).
    ///
    /// 1. The thread says that segment 7 is of generation 40, and durable up to block 96.
    /// 2. A reader reads those blocks. Meanwhile more is appended, behind them.
    /// 3. A snapshot makes the segment superfluous: the thread takes it off the list, and only in a later step writes to
    ///    the file again, in generation 55.
    /// 4. The reader looks at the list again. The segment is there, with the generation that it had: nothing that was
    ///    read was written over. It is not: what was read counts for nothing.
    package var extents: [SegmentExtent] { self.layout.withLock { $0 }.extents }

    /// Takes records for the next batch. `ticket` grows from call to call. Never blocks for the disk.
    ///
    /// - Parameter beginsSegment: they begin a segment, whose table repeats what every group needs to be known by.
    public func submit(
        _ records: consuming [JournalRecord], ticket: UInt64, beginsSegment: Bool = false
    ) {
        let submission = (records: records, ticket: ticket, beginsSegment: beginsSegment)
        let wasIdle = self.state.withLock { state in
            state.waiting.append(submission)
            return state.waiting.count == 1
        }
        if wasIdle { self.signal.raise() }
    }

    /// Writes what was submitted, where the disk takes it, then ends the thread.
    ///
    /// - Returns: false where the disk does not answer: the thread is left to its call, and ends with the process.
    @discardableResult
    public func close() -> Bool {
        self.state.withLock { $0.isClosing = true }
        self.signal.raise()
        return self.thread.join(within: .seconds(2))
    }

    // MARK: On the thread

    private func run(
        _ pipeline: inout JournalPipeline, _ disk: SegmentFiles, _ completion: (JournalCompletion) -> Void
    ) {
        var retryAt: UInt64 = 0
        var shrinksIn: Nanoseconds?
        while true {
            if let pause = pipeline.retryPause {
                let now = bootTime()
                if retryAt == 0 { retryAt = now + pause }
                if retryAt > now { self.signal.wait(atMost: retryAt - now) }
                if bootTime() >= retryAt {
                    retryAt = 0
                    pipeline.retry()
                }
            } else {
                retryAt = 0
                if let shrinksIn { self.signal.wait(atMost: shrinksIn) } else { self.signal.wait() }
            }
            var isClosing = false
            var taken: [(records: [JournalRecord], ticket: UInt64, beginsSegment: Bool)] = []
            self.state.withLock { state in
                swap(&taken, &state.waiting)
                isClosing = state.isClosing
            }
            for submission in taken {
                pipeline.submit(
                    submission.records, ticket: submission.ticket, beginsSegment: submission.beginsSegment)
            }
            self.write(&pipeline, disk, completion)
            // A disk can hang in this call too, and then the next write never begins.
            self.oldestUnfinishedSync.store(bootTime(), ordering: .relaxed)
            shrinksIn = disk.giveRoomBack(isUrgent: pipeline.isFailing)
            // A call that came back with an error has come back: the fault is told by `failed`, not by its age.
            self.oldestUnfinishedSync.store(0, ordering: .relaxed)
            if isClosing, pipeline.isIdle || pipeline.isFailing { return self.joinAhead() }
            if !pipeline.isFailing { self.makeAhead(&pipeline, disk) }
        }
    }

    /// Carries out what there is to do.
    private func write(
        _ pipeline: inout JournalPipeline, _ disk: SegmentFiles, _ completion: (JournalCompletion) -> Void
    ) {
        var text = ""
        var hasMore = true
        while hasMore {
            let step = pipeline.next()
            hasMore = step != nil
            var isWritten = false
            if let step {
                self.layout.withLock { $0 = pipeline.layout }
                self.oldestUnfinishedSync.store(bootTime(), ordering: .relaxed)
                do throws(FileError) {
                    try Self.perform(step, &pipeline, disk)
                    if case .write = step { isWritten = true }
                } catch {
                    text = error.description
                    pipeline.failed(error.fault)
                }
                self.layout.withLock { $0 = pipeline.layout }
            }
            for event in pipeline.takeEvents() {
                switch event {
                case .durable(let ticket, let bytes): completion(.durable(ticket: ticket, bytes: bytes))
                case .promised(let ticket): completion(.promised(ticket: ticket))
                case .failed(let fault, let canPromise):
                    completion(.failed(fault, canPromise: canPromise, text: text))
                case .recovered: completion(.recovered)
                }
            }
            // Only now: the batch's writers do not wait for it.
            if isWritten { disk.retire(pipeline.takeSurplus()) }
        }
    }

    private static func perform(
        _ step: JournalPipeline.Step, _ pipeline: inout JournalPipeline, _ disk: SegmentFiles
    ) throws(FileError) {
        switch step {
        case .write(let plan):
            try disk.perform(plan)
            pipeline.completed()
        case .makeReserve:
            try disk.makeReserve()
            pipeline.reserveMade()
        case .takeReserve(let file):
            try disk.takeReserve(as: file)
            pipeline.reserveTaken()
        }
    }

    /// Sees to it that a free file is there when the next segment begins. Not before it is near: a start begins a segment,
    /// and an election may be next to it, whose votes would wait for the disk behind 16 MiB of blank blocks. Of two survivors
    /// each counts:
    ///
    /// 1. B is restarted, serves again, and makes the segment after its first one.
    /// 2. A, which leads, is killed. C asks B for its vote, and has it after 40 to 60 ms.
    private func makeAhead(_ pipeline: inout JournalPipeline, _ disk: SegmentFiles) {
        self.ahead.withLock { ahead in
            switch ahead {
            case .making:
                return
            case .made(let thread, let file):
                thread.join()
                pipeline.addFree(file)
                ahead = .none
            case .failed(let thread):
                thread.join()
                ahead = .none
            case .none:
                break
            }
            guard pipeline.writer.freeFiles == 0, pipeline.writer.isPastHalf else { return }
            let file = pipeline.reserveFile()
            let path = disk.path(of: file)
            let thread = JoinableThread()
            ahead = .making(thread)
            thread.start(name: "segment") { [self] in
                let isMade: Bool
                do throws(FileError) {
                    Glibc.close(try disk.make(path, isPaced: true))
                    isMade = true
                } catch {
                    isMade = false
                }
                self.ahead.withLock { $0 = isMade ? .made(thread, file) : .failed(thread) }
            }
        }
    }

    private func joinAhead() {
        let thread: JoinableThread? = self.ahead.withLock { ahead in
            switch ahead {
            case .making(let thread), .made(let thread, _), .failed(let thread): thread
            case .none: nil
            }
        }
        thread?.join()
    }
}
