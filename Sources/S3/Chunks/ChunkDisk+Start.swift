import CKintsugi
import Files
import Glibc
import Platform
import Replication
import Synchronization

/// Finds the chunks that are here at a start, on the disk's thread. Most segments are in the index file. The others are read one
/// by one, the newest first, while chunks are written and read.
extension ChunkDisk {
    /// Of all segments together, a second apart. Writes wait meanwhile.
    private static let maxRereads = 3

    private struct Reading {
        var records: [SegmentRecord] = []
        var isComplete = false
    }

    /// The segments' numbers, in order; nil if the disk is closed first. Writes fail until then, because a new segment
    /// could overwrite an old one.
    func awaitListing() -> [UInt32]? {
        while true {
            let failure: FileError
            do throws(FileError) {
                return try Files.names(in: self.directory).compactMap(Self.segment(named:)).sorted()
            } catch {
                failure = error
            }
            if failure.code == ENOENT || failure.code == ENOTDIR { return [] }
            let (jobs, isClosing) = self.state.withLock { state -> ([Job], Bool) in
                state.health.note(failure)
                let jobs = state.waiting
                state.waiting = []
                return (jobs, state.isClosing)
            }
            for job in jobs { job.done(.failed(failure.description)) }
            if isClosing { return nil }
            sleep(1)
        }
    }

    /// Takes the segments that the index lists, and the newest one, whose end has to be checked before another follows it.
    func start(with numbers: [UInt32]) {
        let index = self.readIndex()
        var unread: [UInt32] = []
        for number in numbers {
            guard let stamp = self.stamp(of: number), let records = index.records(of: number, stamp: stamp) else {
                unread.append(number)
                continue
            }
            self.adopt(Reading(records: records, isComplete: true), of: number, listedAs: stamp)
        }
        let newest = unread.last == numbers.last ? unread.popLast() : nil
        self.state.withLock { $0.unread = unread }
        if let newest { self.adopt(self.read(segment: newest, isNewest: true), of: newest, listedAs: nil) }
        if unread.isEmpty { self.finishStart(hadSegments: !numbers.isEmpty, open: nil) }
    }

    /// Returns false if no segment was left.
    func readNextSegment(open: UInt32?) -> Bool {
        guard let number = self.state.withLock({ $0.unread.last }) else { return false }
        let reading = self.read(segment: number, isNewest: false)
        let isLast = self.state.withLock { state in
            state.unread.removeLast()
            return state.unread.isEmpty
        }
        self.adopt(reading, of: number, listedAs: nil, open: open)
        if isLast { self.finishStart(hadSegments: true, open: open) }
        return true
    }

    private func finishStart(hadSegments: Bool, open: UInt32?) {
        if hadSegments || self.missingAtStart > 0 { self.writeList(open: open) }
        self.state.withLock { state in
            state.isScanned = true
            state.changes += 1
        }
    }

    private func read(segment number: UInt32, isNewest: Bool) -> Reading {
        var reading = self.readOnce(segment: number, isNewest: isNewest)
        while !reading.isComplete, self.state.withLock({ $0.rereads }) < Self.maxRereads {
            self.state.withLock { $0.rereads += 1 }
            sleep(1)
            let again = self.readOnce(segment: number, isNewest: isNewest)
            if again.records.count >= reading.records.count { reading = again }
        }
        if reading.isComplete, let last = reading.records.last { self.trim(after: Place(last, in: number)) }
        return reading
    }

    /// A segment that was open at a crash still has all the room that was allocated for it.
    private func trim(after last: Place) {
        let end = last.offset + last.recordBytes
        guard let size = self.stamp(of: last.segment)?.size, size > end else { return }
        truncate(self.path(of: last.segment), off_t(end))
    }

    private func readOnce(segment number: UInt32, isNewest: Bool) -> Reading {
        guard var reader = SegmentReader(segment: number, at: self.path(of: number), key: self.key) else {
            return Reading()
        }
        if isNewest { reader.sync() }
        let found = reader.records()
        guard isNewest, let last = found.last.map({ Place($0, in: number) }) else {
            return Reading(records: found, isComplete: reader.isComplete)
        }
        // The last batch may never have been synced, and have holes where its contents should be.
        let safe = last.offset + last.recordBytes - Self.maxBatchBytes - Chunk.maxBytes
        var whole: [SegmentRecord] = []
        var torn: [Place] = []
        for record in found {
            let place = Place(record, in: number)
            if place.offset < safe || reader.isWhole(place) { whole.append(record) } else { torn.append(place) }
        }
        // At the next start another segment is the newest, and these would be taken for chunks.
        if reader.isComplete { torn.forEach(self.punchHole) }
        return Reading(records: whole, isComplete: reader.isComplete)
    }

    private func adopt(_ reading: Reading, of number: UInt32, listedAs stamp: SegmentStamp?, open: UInt32? = nil) {
        guard !reading.records.isEmpty || !reading.isComplete else {
            self.writeList(open: open)
            unlink(self.path(of: number))
            return
        }
        let duplicates = self.state.withLock { state in
            state.segments[number] = Contents(
                live: reading.records.reduce(0) { $0 + ChunkFormat.recordBytes(Int($1.length)) },
                chunks: reading.records.map { ($0.group, $0.name) }, wasFullyRead: reading.isComplete, stamp: stamp)
            if stamp == nil { state.unlisted[number] = 0 }
            return reading.records.filter { record in
                guard state.index[record.group]?[record.name] == nil else { return true }
                state.setPlace(Place(record, in: number), of: record.name, in: record.group)
                return false
            }
        }
        for record in duplicates { self.keepOneCopy(of: record, in: number) }
    }

    /// `recover` merges several disks. The later of two copies stays if it is good, and otherwise the earlier one.
    private func keepOneCopy(of record: SegmentRecord, in number: UInt32) {
        let new = Place(record, in: number)
        guard let known = self.state.withLock({ $0.index[record.group]?[record.name] }) else {
            return self.state.withLock { $0.removed.append(new) }
        }
        let isNewLater = (new.segment, new.block) > (known.segment, known.block)
        let later = isNewLater ? new : known
        var reader = SegmentReader(segment: later.segment, at: self.path(of: later.segment), key: self.key)
        let isLaterGood = reader?.isWhole(later) ?? false
        self.state.withLock { state in
            if isNewLater == isLaterGood {
                state.setPlace(new, of: record.name, in: record.group)
            } else {
                state.removed.append(new)
            }
        }
    }
}
