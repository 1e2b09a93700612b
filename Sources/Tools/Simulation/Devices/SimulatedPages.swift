import PageStore

/// The snapshots' directory on a simulated disk, for the pages that lie in it.
struct SimulatedPageDirectory: PageDirectory {
    static let path = "snapshots/"

    struct Refused: Error {}

    let disk: SimulatedDisk
    /// A planted bug.
    let skipsSyncs: Bool

    func names(_ prefix: String) -> [String] {
        self.disk.list(Self.path).map { String($0.dropFirst(Self.path.count)) }.filter { $0.hasPrefix(prefix) }
    }
    func has(_ name: String) -> Bool {
        self.disk.list(Self.path).map { String($0.dropFirst(Self.path.count)) }.contains(name)
    }
    func read(_ name: String) -> [UInt8]? { self.disk.file(Self.path + name)?.bytes }

    func replace(_ name: String, with bytes: [UInt8]) throws {
        guard self.disk.takesSnapshots else { throw Refused() }
        self.disk.replace(Self.path + name, with: bytes)
    }

    func remove(_ name: String) {
        self.disk.remove(Self.path + name)
        self.disk.syncDirectory()
    }

    func open(_ name: String) -> any SlotFile {
        let name = Self.path + name
        return Heap(directory: self, name: name, file: self.disk.file(name) ?? self.disk.create(name))
    }

    private struct Heap: SlotFile, @unchecked Sendable {
        // @unchecked: as `SimulatedThreads`.
        let directory: SimulatedPageDirectory
        let name: String
        let file: SimulatedDisk.File
        private var disk: SimulatedDisk { self.directory.disk }

        var slotCount: Int { self.file.bytes.count / PageName.pageBytes }
        var isRemoved: Bool { self.disk.file(self.name) !== self.file }

        func read(into pages: UnsafeMutableRawBufferPointer, at slot: UInt32) -> Bool {
            let bytes = self.file.bytes.dropFirst(Int(slot) * PageName.pageBytes).prefix(pages.count)
            pages.copyBytes(from: bytes)
            return bytes.count == pages.count
        }

        func write(_ pages: UnsafeRawBufferPointer, at slot: UInt32) throws {
            guard self.disk.takesSnapshots else { throw Refused() }
            self.disk.write(self.file, Array(pages), at: Int(slot) * PageName.pageBytes)
        }

        func flush() {}

        func sync() throws {
            guard self.disk.takesSnapshots else { throw Refused() }
            if !self.directory.skipsSyncs { self.disk.syncUnfailing(self.file) }
        }

        func release(_ slots: Range<Int>) {
            self.disk.release(self.file, slots.lowerBound * PageName.pageBytes..<slots.upperBound * PageName.pageBytes)
        }
    }
}
