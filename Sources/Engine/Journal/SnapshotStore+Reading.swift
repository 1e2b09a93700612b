import Formats
import Glibc
import PageStore
import Platform
import Replication

/// Snapshots that are read back into a state, a few blocks ahead of it.
extension SnapshotStore {
    /// A file that is being read back. Blocks that the core has not taken in yet are few: it reads no faster than they are
    /// applied.
    struct Reading {
        var group: GroupID
        var mark: SnapshotMark
        var number: UInt64
        var fd: Int32
        var file: SnapshotFile.Reading
        var digest: SnapshotDigest
        var list = PageList()
    }

    private static let readingWindow = 8

    func beginReading(
        _ group: GroupID, _ mark: SnapshotMark, _ number: UInt64, _ readings: inout [Reading], _ shelves: PageShelves
    ) {
        Self.dropReading(group, &readings)
        let path = self.path(group, mark.index)
        do {
            let fd = try Files.open(path, O_RDONLY)
            do {
                let file = try SnapshotFile.Reading(path) { try Files.read(fd, at: $0, count: $1, path: path) }
                guard file.mark == mark else { throw MalformedBytes("\(path) is another snapshot's file") }
                readings.append(
                    Reading(
                        group: group, mark: mark, number: number, fd: fd, file: file,
                        digest: SnapshotDigest(key: self.hashKey)))
            } catch {
                Glibc.close(fd)
                throw error
            }
        } catch {
            return self.completion(
                .loaded(
                    group, mark.index, number: number, block: [], isLast: true, digest: nil, pages: nil,
                    failure: "\(error)"))
        }
        for _ in 0..<Self.readingWindow { self.readOn(group, number, &readings, shelves) }
    }

    /// One block more.
    func readOn(_ group: GroupID, _ number: UInt64, _ readings: inout [Reading], _ shelves: PageShelves) {
        guard let at = readings.firstIndex(where: { $0.group == group && $0.number == number }) else { return }
        let (index, fd, path) = (readings[at].mark.index, readings[at].fd, readings[at].file.path)
        var digest: Hash128?
        var pages: StoredPages?
        var failure: String?
        do {
            while let block = try readings[at].file.next(
                size: { Files.size(fd) }, bytes: { try Files.read(fd, at: $0, count: $1, path: path) })
            {
                readings[at].digest.add(block)
                if try readings[at].list.take(block) { continue }
                return self.completion(
                    .loaded(
                        group, index, number: number, block: block, isLast: false, digest: nil, pages: nil, failure: nil
                    ))
            }
            if !readings[at].list.isEmpty {
                pages = try shelves.shelf(of: group).pages(of: readings[at].list, at: index)
            }
            digest = readings[at].digest.value
        } catch {
            failure = "\(error)"
        }
        Self.dropReading(group, &readings)
        self.completion(
            .loaded(
                group, index, number: number, block: [], isLast: true, digest: digest, pages: pages, failure: failure))
    }

    static func dropReading(_ group: GroupID, _ readings: inout [Reading]) {
        readings.removeAll { reading in
            guard reading.group == group else { return false }
            Glibc.close(reading.fd)
            return true
        }
    }
}
