import CFuse
import Files
import Glibc
import Replication
import Testing

@testable import Mount

/// Programs on two machines that map one file, and take no lock.
struct ReplacedPageTests {
    static let page = Int(SeenPages.pageBytes)
    let store = LocalStore(version: Feature.lingeringLocks.version)
    let a: OpenFile
    let b: OpenFile

    init() throws {
        let one = Kernel(self.store)
        try one.put("f", [UInt8](repeating: 0, count: Self.page + 2))
        self.a = try OpenFile("f", in: one)
        self.b = try OpenFile("f", in: Kernel(self.store))
        for file in [self.a, self.b] { _ = try file.read() }
    }

    private func lastPage() throws -> [UInt8] { Array(try Kernel(self.store).contents("f")[Self.page...]) }

    @Test(arguments: [false, true]) func aPageThatWouldUndoAnotherMachinesBytesIsRefused(hasHeard: Bool) throws {
        try self.a.writeBack([1, 0], at: Self.page)
        try self.a.close()
        if hasHeard { _ = try OpenFile("f", in: self.b.kernel, flags: O_RDONLY) }
        try self.b.writeBack([0, 2], at: Self.page)
        #expect(throws: PosixError(EIO)) { try self.b.sync() }
        #expect(try self.lastPage() == [1, 0])
    }

    @Test func anOrdinaryWriteIsNotUndoneEither() throws {
        try self.b.writeBack([0, 2], at: Self.page)
        try self.b.writeBack([0, 3], at: Self.page)
        try self.a.write([1], at: Self.page)
        try self.a.sync()
        #expect(throws: PosixError(EIO)) { try self.b.sync() }
        #expect(try self.lastPage() == [1, 0])
    }

    @Test func aRefusedPageCostsNoOtherPage() throws {
        try self.a.writeBack([1, 0], at: Self.page)
        try self.a.sync()
        try self.b.writeBack([UInt8](repeating: 2, count: Self.page) + [0, 2])
        #expect(throws: PosixError(EIO)) { try self.b.sync() }
        #expect(try Kernel(self.store).contents("f") == [UInt8](repeating: 2, count: Self.page) + [1, 0])

        try self.b.writeBack([UInt8](repeating: 3, count: Self.page) + [0, 3])
        #expect(throws: PosixError(EIO)) { try self.b.sync() }
        #expect(try Kernel(self.store).contents("f") == [UInt8](repeating: 3, count: Self.page) + [1, 0])
    }

    @Test func separatePagesAreAllKept() throws {
        for turn: UInt8 in 1...3 {
            try self.a.writeBack([UInt8](repeating: turn, count: Self.page))
            try self.b.writeBack([0, turn], at: Self.page)
            for file in [self.a, self.b] { try file.sync() }
        }
        #expect(try Kernel(self.store).contents("f") == [UInt8](repeating: 3, count: Self.page) + [0, 3])
    }

    @Test func aPageThatWasReadAgainIsTaken() throws {
        try self.a.writeBack([1, 0], at: Self.page)
        try self.a.sync()
        let again = try OpenFile("f", in: self.b.kernel)
        #expect(try again.read()[Self.page] == 1)
        try again.writeBack([1, 2], at: Self.page)
        try again.sync()
        #expect(try self.lastPage() == [1, 2])
    }

    @Test(arguments: [false, true]) func aMachinesOwnWritesAreNoConflict(areSynced: Bool) throws {
        try self.b.write([5, 5], at: Self.page)
        if areSynced { try self.b.sync() }
        try self.b.writeBack([5, 6], at: Self.page)
        try self.a.write([1])
        try self.a.append([7])
        for file in [self.a, self.b] { try file.sync() }
        #expect(try self.lastPage() == [5, 6, 7])
    }

    @Test func onlyTheFirstOpenThatCanMapDropsTheKernelsPages() throws {
        let kernel = self.a.kernel
        try kernel.put("g", [1])
        let other = Kernel(self.store)
        let node = try other.find("g").nodeid
        let keepsPages = try [O_RDONLY, O_RDONLY, O_RDWR, O_RDWR].map { flags in
            let opened = try other.open(node, flags)
            try other.close(node, opened.fh)
            return opened.open_flags & UInt32(FOPEN_KEEP_CACHE) != 0
        }
        #expect(keepsPages.dropFirst() == [true, false, true])
    }

    @Test func aFullBudgetLeavesPagesUnknownUntilAnotherFileIsDropped() {
        let budget = SeenPages.Budget(pages: 1)
        var first: SeenPages? = SeenPages(within: budget)
        let second = SeenPages(within: budget)
        func isKnown(to pages: SeenPages?) -> Bool {
            [UInt8]([1]).withUnsafeBytes { pages?.note($0, at: 0, fileSize: 1, changes: 0) }
            return pages?.page(at: 0) != nil
        }
        #expect(isKnown(to: first) && !isKnown(to: second) && !budget.hasRoomForClosedFiles)
        first = nil
        #expect(isKnown(to: second))
    }
}
