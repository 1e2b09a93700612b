import Files
import Replication
import Testing

@Suite struct RestoreTests {
    private let machine = FilesMachine.fresh()

    private func entry(_ key: String, _ contents: ContentSource = .bytes([1])) -> RestoredEntry {
        let file = FileDescription(number: 9, size: 1, modified: WallTime(nanoseconds: 5), tag: .none)
        var entry = RestoredEntry(key: Array(key.utf8), file: file)
        entry.contents = contents
        return entry
    }

    @Test func aFileKeepsItsTimeAndNoOldNumberIsGivenAgain() {
        #expect(self.machine.send(.restore([self.entry("a")], lastNumber: 500), version: 7) == .done)
        guard case .object(let file, _, _, _) = self.machine.ask(.object(key: [97], .all, limit: 1)) else {
            Issue.record("the file is missing")
            return
        }
        #expect(file.modified.nanoseconds == 5)
        #expect(file.number > 500)
    }

    @Test func aBatchThatDoesNotOverwriteAddsOnlyWhatIsMissing() {
        #expect(self.machine.send(.restore([self.entry("a")], lastNumber: 0), version: 8) == .done)
        let before = self.machine.ask(.object(key: [97], .all, limit: 1))
        let batch = FilesCommand.restore(
            [self.entry("a", .bytes([2])), self.entry("b")], lastNumber: 0, overwrites: false)
        #expect(self.machine.send(batch, version: 8) == .refused(.malformed))
        #expect(self.machine.send(batch, version: 9) == .done)
        #expect(self.machine.ask(.object(key: [97], .all, limit: 1)) == before)
        #expect(self.machine.fileCount == 2)
    }

    @Test func aRefusedBatchChangesNothing() {
        let unknown = ContentSource.parts(upload: 7, key: [1], 1...1, offset: 0, length: 1)
        for bad in [self.entry(""), self.entry("b", unknown), RestoredEntry(key: [98], file: nil)] {
            #expect(self.machine.send(.restore([self.entry("a"), bad], lastNumber: 0), version: 7) != .done)
        }
        #expect(self.machine.send(.restore([self.entry("a")], lastNumber: .max), version: 7) != .done)
        #expect(self.machine.send(.restore([self.entry("a")], lastNumber: 0), version: 6) != .done)
        #expect(self.machine.ask(.directory(key: [], after: [], limit: 9)) == .entries([], isTruncated: false))
    }
}
