import CKintsugi
package import Formats
import Glibc
package import PageStore
import Platform
package import Replication
import Synchronization

/// Files beside the journal that a scrubber reads with everything else. What is bad there is their owner's to tell, and to put
/// right.
package protocol ScrubbedFiles: Sendable {
    /// Their numbers, and the bytes that are to be read of each.
    var atRest: [(file: UInt32, bytes: Int)] { get }
    /// - Parameter pace: called with the bytes of each stretch that was read; what it throws ends the check.
    func check(_ file: UInt32, pace: @escaping (Int) throws -> Void) throws
}

/// Reads everything that a node has at rest, over and over, so that rot is found while there are other copies: the journal's
/// live segments as far as they are durable, finished snapshots, the small files, and contents beside the log. On a thread of its own, which gives way
/// to all others and reads from the disk rather than from the page cache.
///
/// A pass begins half an interval after the one before began, and is done within the other half. So no byte stays unchecked
/// for longer than the interval, which is 7 days by default. Where there is little to read it goes no faster for that than
/// `restingRate`. Where a pass has come to is not kept over a restart.
///
/// Between passes and during them it also checks every two seconds that the files are still there (`MissingFiles`).
///
/// What it finds it says, once for each pass; what is done about it is the core's to decide (`RotRepairer`).
package final class Scrubber: Sendable {
    /// Bytes a second, where that is enough.
    package static let restingRate = 2 << 20
    /// Bytes a second of a pass that somebody waits for.
    package static let urgentRate = 100 << 20
    /// After a pass that the system did not let come to its end.
    package static let pauseAfterFailure = Nanoseconds.seconds(10)
    /// From a start to its first pass: others need the disk more then.
    private static let firstPause = Nanoseconds.seconds(10)

    package struct Pass: Sendable {
        package var number: UInt64
        /// CLOCK_BOOTTIME nanoseconds, as all times here.
        package var began: UInt64
        package var ended: UInt64?
        package var checkedBytes = 0
        package var totalBytes = 0
        package var isUrgent: Bool
    }

    package struct Progress: Sendable {
        /// 0: there are none but on demand.
        package var interval: Nanoseconds
        package var running: Pass?
        /// The last one that came to its end.
        package var last: Pass?
        /// Since when some byte at rest has not been checked: its last check, or, where it is newer than that, at the
        /// latest when it was written. Nil: there was no whole pass in this run.
        package var oldestUnverified: UInt64?
        /// The pass that was asked for last will have this number.
        package var wanted: UInt64 = 0
    }

    private enum Target: Hashable {
        case file(NodeFile)
        case snapshot(GroupID, LogIndex)
        /// Of the snapshot that is named when their turn comes.
        case pages(GroupID)
        case segment(UInt32, generation: UInt64)
        case contents(UInt32)
        case tail(String)
    }

    private struct State {
        var isClosing = false
        var wantsPass = false
        /// When to begin again what the system did not let come to its end.
        var again: (at: UInt64, isUrgent: Bool)?
        /// Of the pass begun last.
        var number: UInt64 = 0
        var progress: Progress
        /// What the node's state rests on.
        var named: [(group: GroupID, mark: SnapshotMark)] = []
        var tails: [String] = []
        var verified: [Target: UInt64] = [:]
        var missing = MissingFiles()
    }

    /// The pass is to end before its time. So it does with a `FileError` that says nothing of the file.
    private struct Interrupted: Error {}

    private let directory: String
    private let identity: NodeIdentity
    private let seed: ClusterSeed
    private let extents: @Sendable () -> [SegmentExtent]
    private let contents: (any ScrubbedFiles)?
    private let doubt: @Sendable ([PagePlace], GroupID) -> Bool
    private let found: @Sendable (Rot) -> Void
    private let state: Mutex<State>
    private let pauseAfterFailure: Nanoseconds
    private let signal = Signal()
    private let thread = JoinableThread()

    /// - Parameters:
    ///   - interval: within which every byte is read once; 0: on demand only.
    ///   - contents: what lies beside the log.
    ///   - doubt: `SnapshotStore.doubt`.
    ///   - extents: `Journal.extents`.
    ///   - found: called on the scrubber's thread.
    package init(
        directory: DataDirectory, interval: Nanoseconds, pauseAfterFailure: Nanoseconds = Scrubber.pauseAfterFailure,
        contents: (any ScrubbedFiles)? = nil,
        doubt: @escaping @Sendable ([PagePlace], GroupID) -> Bool = { _, _ in false },
        extents: @escaping @Sendable () -> [SegmentExtent], found: @escaping @Sendable (Rot) -> Void
    ) {
        self.directory = directory.path
        self.pauseAfterFailure = pauseAfterFailure
        self.identity = directory.identity
        self.seed = directory.seed
        self.contents = contents
        self.extents = extents
        self.doubt = doubt
        self.found = found
        self.state = Mutex(State(progress: Progress(interval: interval)))
        self.thread.start(name: "scrubber") { [self] in self.run() }
    }

    package var progress: Progress { self.state.withLock { $0.progress } }

    /// The snapshots that must be there.
    package func expect(_ named: [(group: GroupID, mark: SnapshotMark)]) { self.state.withLock { $0.named = named } }

    /// The files of the quarantine that must be there.
    package func expect(tails: [String]) { self.state.withLock { $0.tails = tails } }

    /// Begins a pass at once, at `urgentRate`, in place of one that is under way.
    /// - Returns: its number.
    package func begin() -> UInt64 {
        let number = self.state.withLock { state in
            state.wantsPass = true
            state.progress.wanted = state.number + 1
            return state.progress.wanted
        }
        self.signal.raise()
        return number
    }

    /// Does not wait long for a disk that does not answer.
    package func close() {
        self.state.withLock { $0.isClosing = true }
        self.signal.raise()
        _ = self.thread.join(within: .seconds(1))
    }

    // MARK: Passes

    private func run() {
        kintsugi_hold_nothing()
        kintsugi_lower_priority()
        let start = bootTime()
        while true {
            let now = bootTime()
            let (isClosing, next, pause) = self.state.withLock { state in
                let interval = state.progress.interval
                let due: UInt64? =
                    if let again = state.again {
                        again.at
                    } else if interval > 0 {
                        state.progress.last.map { $0.began + interval / 2 } ?? start + Self.firstPause
                    } else {
                        nil
                    }
                guard state.wantsPass || due.map({ now >= $0 }) ?? false else {
                    return (state.isClosing, Next?.none, due.map { $0 - now })
                }
                let isUrgent = state.wantsPass || state.again?.isUrgent ?? false
                state.wantsPass = false
                state.again = nil
                state.number += 1
                return (state.isClosing, Next(number: state.number, isUrgent: isUrgent, interval: interval), nil)
            }
            if isClosing { return }
            if let next {
                self.perform(next.number, isUrgent: next.isUrgent, interval: next.interval)
            } else {
                self.signal.wait(atMost: min(pause ?? .max, MissingFiles.interval))
                self.lookForMissingFiles()
            }
        }
    }

    private struct Next {
        var number: UInt64
        var isUrgent: Bool
        var interval: Nanoseconds
    }

    private func perform(_ number: UInt64, isUrgent: Bool, interval: Nanoseconds) {
        let began = bootTime()
        let targets = self.targets()
        let total = targets.reduce(0) { $0 + $1.bytes }
        let pass = Pass(number: number, began: began, totalBytes: total, isUrgent: isUrgent)
        self.state.withLock { state in
            state.progress.running = pass
            // Of what is gone nothing need be known.
            let live = Set(targets.map(\.target))
            state.verified = state.verified.filter { live.contains($0.key) }
        }
        let rate = isUrgent ? Self.urgentRate : Self.rate(total, interval)
        let oldestChecks = self.oldestChecks(of: targets.map(\.target))
        do {
            for (position, (target, bytes)) in targets.enumerated() {
                let before = bootTime()
                let done = self.progress.running?.checkedBytes ?? 0
                try self.check(target, rate)
                self.state.withLock { state in
                    // What was freed or grew meanwhile counts as it was listed.
                    state.progress.running?.checkedBytes = done + bytes
                    state.verified[target] = before
                    // The targets before this one were checked after the pass began.
                    if let oldestChecks { state.progress.oldestUnverified = min(began, oldestChecks[position + 1]) }
                }
            }
        } catch {
            return self.state.withLock { state in
                state.progress.running = nil
                guard error is FileError else { return }
                state.again = (bootTime() + self.pauseAfterFailure, isUrgent)
            }
        }
        self.state.withLock { state in
            var pass = pass
            pass.checkedBytes = total
            pass.ended = bootTime()
            state.progress.running = nil
            state.progress.last = pass
            state.progress.oldestUnverified = began
        }
    }

    /// For each position, the oldest check of the targets from there on. The position after the last target has `.max`.
    /// The result is nil until a pass has come to its end.
    private func oldestChecks(of targets: [Target]) -> [UInt64]? {
        let (verified, lastPass) = self.state.withLock { ($0.verified, $0.progress.last) }
        guard let lastPass else { return nil }
        var oldest = [UInt64](repeating: .max, count: targets.count + 1)
        for (position, target) in targets.enumerated().reversed() {
            // A target that has never been checked was written after the last pass began.
            oldest[position] = min(verified[target] ?? lastPass.began, oldest[position + 1])
        }
        return oldest
    }

    /// So that a pass is done within half an interval.
    private static func rate(_ bytes: Int, _ interval: Nanoseconds) -> Int {
        let seconds = max(1, Int(interval / 2 / 1_000_000_000))
        return max(Self.restingRate, bytes / seconds + 1)
    }

    /// Everything at rest now, with its size.
    private func targets() -> [(target: Target, bytes: Int)] {
        var all: [(target: Target, bytes: Int)] = []
        func size(_ path: String) -> Int? {
            var status = stat()
            return stat(path, &status) == 0 ? Int(status.st_size) : nil
        }
        for file in NodeFile.allCases { all.append((.file(file), size(self.path(file)) ?? 0)) }
        var snapshots = self.state.withLock { $0.named.map { ($0.group, $0.mark.index) } }
        for name in Files.list(self.directory + "/snapshots") {
            guard let found = SnapshotStore.parse(name), !snapshots.contains(where: { $0 == found }) else { continue }
            snapshots.append(found)
        }
        for (group, index) in snapshots {
            all.append((.snapshot(group, index), size(self.path(group, index)) ?? 0))
        }
        for group in self.state.withLock({ $0.named.map(\.group) }) {
            let bytes = size(self.directory + "/snapshots/" + PageList.heapName(group))
            if let bytes = bytes ?? (self.hasSlots(group) ? 0 : nil) { all.append((.pages(group), bytes)) }
        }
        for extent in self.extents() {
            all.append(
                (
                    .segment(extent.file, generation: extent.generation),
                    extent.durableBlocks * JournalFormat.blockBytes
                ))
        }
        for name in self.state.withLock({ $0.tails }) { all.append((.tail(name), size(self.path(ofTail: name)) ?? 0)) }
        for (file, bytes) in self.contents?.atRest ?? [] { all.append((.contents(file), bytes)) }
        return all
    }

    private func path(_ file: NodeFile) -> String { self.directory + "/" + file.rawValue }
    private func path(_ group: GroupID, _ index: LogIndex) -> String {
        self.directory + "/snapshots/" + SnapshotFormat.name(group, index)
    }

    private func path(ofTail name: String) -> String { self.directory + "/quarantine/" + name }

    private func named(_ group: GroupID) -> LogIndex? {
        self.state.withLock { $0.named.first { $0.group == group }?.mark.index }
    }

    private func hasSlots(_ group: GroupID) -> Bool {
        self.named(group).map { access(self.directory + "/snapshots/" + PageList.slotsName(group, $0), F_OK) == 0 }
            ?? false
    }

    // MARK: Checks

    private func check(_ target: Target, _ rate: Int) throws {
        switch target {
        case .file(let file): try self.check(file, rate)
        case .snapshot(let group, let index): try self.check(group, index, rate)
        case .pages(let group): try self.checkPages(of: group, rate)
        case .segment(let file, let generation): try self.check(file, generation: generation, rate)
        case .contents(let file): try self.contents?.check(file) { try self.pace($0, rate) }
        case .tail(let name): try self.checkTail(name, rate)
        }
    }

    private func checkTail(_ name: String, _ rate: Int) throws {
        do {
            let reader = try DirectReader(self.path(ofTail: name)) { try self.pace($0, rate) }
            _ = try Quarantine.decode(reader.read(at: 0, count: reader.size))
        } catch let error where error is MalformedBytes || (error as? FileError)?.isOfFile == true {
            if self.state.withLock({ $0.tails.contains(name) }) { self.found(.tail(name: name, reason: "\(error)")) }
        }
    }

    /// A pass may take days to reach a file, and a deleted segment goes on taking writes meanwhile.
    private func lookForMissingFiles() {
        let now = bootTime()
        var (missing, named, tails, interval) = self.state.withLock {
            ($0.missing, $0.named, $0.tails, $0.progress.interval)
        }
        guard interval > 0, missing.isDue(now: now) else { return }
        let reason = "it is missing"
        var expected = NodeFile.allCases.filter { !$0.comesLater || missing.hasExisted(self.path($0)) }.map {
            (self.path($0), Rot.file($0, reason: reason))
        }
        expected += named.map {
            (self.path($0.group, $0.mark.index), .snapshot($0.group, index: $0.mark.index, reason: reason))
        }
        expected += tails.map { (self.path(ofTail: $0), .tail(name: $0, reason: reason)) }
        expected += self.extents().filter { $0.durableBlocks > 0 }.map { extent in
            let place = JournalRot(block: 0, sequence: 0, ranges: nil, text: reason)
            let segment = RottenSegment(
                file: extent.file, generation: extent.generation, extent: extent.highest, places: [place])
            return (self.directory + "/journal/" + SegmentFiles.name(of: extent.file), .journal(segment))
        }
        for rot in missing.look(for: expected, now: now) { self.found(rot) }
        self.state.withLock { $0.missing = missing }
    }

    /// Only what is bad each time is: a file may be replaced, or be written over, while it is read.
    private func check(_ file: NodeFile, _ rate: Int) throws {
        var reason: String?
        for _ in 0..<3 {
            reason = try self.complaint(about: file, rate)
            guard reason != nil else { return }
            usleep(100_000)
        }
        self.found(.file(file, reason: reason!))
    }

    private func complaint(about file: NodeFile, _ rate: Int) throws -> String? {
        let bytes: [UInt8]
        do {
            let reader = try DirectReader(self.path(file)) { try self.pace($0, rate) }
            bytes = try reader.read(at: 0, count: min(reader.size, 1 << 20))
        } catch let error as FileError where error.isOfFile {
            guard error.code == ENOENT, file.comesLater else { return error.description }
            // Both copies of these are written one after the other; of the others each when its turn comes.
            let pair = [NodeFile.peerRunsA, .peerRunsB]
            let isThere = pair.contains(file) && pair.contains { access(self.path($0), F_OK) == 0 }
            return isThere ? error.description : nil
        }
        return file.complaint(about: bytes, identity: self.identity, seed: Array(self.seed.text.utf8))
    }

    private func check(_ group: GroupID, _ index: LogIndex, _ rate: Int) throws {
        // A file that took the place of the one that was read is looked at for itself.
        for _ in 0..<3 {
            let (first, inode) = try self.complaint(about: group, index, rate)
            guard first != nil else { return }
            let (second, other) = try self.complaint(about: group, index, rate)
            guard let second else { return }
            guard inode == other else { continue }
            let isNamed = self.state.withLock { $0.named.contains { $0.group == group && $0.mark.index == index } }
            // A newer one has taken its place: this one may go, and nobody reads it.
            guard isNamed else { return }
            return self.found(.snapshot(group, index: index, reason: second))
        }
    }

    private func complaint(
        about group: GroupID, _ index: LogIndex, _ rate: Int
    ) throws -> (reason: String?, inode: UInt64) {
        let path = self.path(group, index)
        var inode: UInt64 = 0
        do {
            let reader = try DirectReader(path) { try self.pace($0, rate) }
            inode = reader.inode
            let mark = try SnapshotFile.read(
                path, size: { reader.size }, bytes: { try reader.read(at: $0, count: $1) }, { _ in })
            let expected = self.state.withLock { state in
                state.named.first { $0.group == group && $0.mark.index == index }?.mark
            }
            if let expected, expected != mark { return ("it is another snapshot's file", inode) }
            return (nil, inode)
        } catch let error as FileError where !error.isOfFile {
            throw error
        } catch is Interrupted {
            throw Interrupted()
        } catch {
            return ("\(error)", inode)
        }
    }

    /// Checkpoints come and go meanwhile, and slots are used again. A bad page counts where a snapshot of now still has it there.
    private func checkPages(of group: GroupID, _ rate: Int) throws {
        // What is wrong with the file itself was said before.
        guard let index = self.named(group), let list = try? SnapshotFile.pageList(of: self.path(group, index)),
            !list.isEmpty
        else { return }
        do {
            let bad = try SnapshotFile.badPages(of: list, group, index, in: self.directory + "/snapshots") {
                try self.pace($0, rate)
            }
            guard !bad.isEmpty, self.doubt(bad, group), let index = self.named(group) else { return }
            self.found(.snapshot(group, index: index, reason: SnapshotFile.complaint(about: bad, of: group)))
        } catch let error where error is MalformedBytes || (error as? FileError)?.isOfFile == true {
            if self.named(group) == index { self.found(.snapshot(group, index: index, reason: "\(error)")) }
        }
    }

    private func check(_ file: UInt32, generation: UInt64, _ rate: Int) throws {
        func extent() -> SegmentExtent? {
            self.extents().first { $0.file == file && $0.generation == generation }
        }
        guard let before = extent(), before.durableBlocks > 0 else { return }
        var bytes: [UInt8] = []
        var failure: FileError?
        do {
            let reader = try DirectReader(self.directory + "/journal/" + SegmentFiles.name(of: file)) {
                try self.pace($0, rate)
            }
            bytes = try reader.read(at: 0, count: before.durableBlocks * JournalFormat.blockBytes)
        } catch let error as FileError where error.isOfFile {
            failure = error
        }
        // Only now is it known that what was read is what was to be read (`Journal.extents`).
        guard let after = extent() else { return }
        var places: [JournalRot] = []
        if let failure {
            places = [JournalRot(block: 0, sequence: 0, ranges: nil, text: failure.description)]
        } else {
            places = bytes.withUnsafeBytes {
                SegmentCheck(
                    $0, identity: self.identity.journal, generation: generation, durableBlocks: before.durableBlocks
                ).rot
            }
        }
        guard !places.isEmpty else { return }
        self.found(
            .journal(RottenSegment(file: file, generation: generation, extent: after.highest, places: places)))
    }

    // MARK: Pace

    /// Rests until so many bytes may have been read.
    private func pace(_ bytes: Int, _ rate: Int) throws {
        self.state.withLock { $0.progress.running?.checkedBytes += bytes }
        let until = bootTime() + UInt64(bytes) * 1_000_000_000 / UInt64(rate)
        while true {
            let isOver = self.state.withLock { $0.isClosing || $0.wantsPass }
            if isOver { throw Interrupted() }
            self.lookForMissingFiles()
            let now = bootTime()
            guard now < until else { return }
            self.signal.wait(atMost: until - now)
        }
    }
}
