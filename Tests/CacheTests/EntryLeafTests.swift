import Replication
import Testing

@testable import Cache

/// Entries of streams lie packed in their leaves. Nothing of it is to be seen: they are beside arrays that hold the same.
@Suite struct EntryLeafTests {
    private struct Entry: Equatable {
        var id: StreamID
        var words: [[UInt8]]

        var key: [UInt8] {
            var key = StreamBytes()
            key.put(self.id)
            return key.bytes
        }

        var value: [UInt8] {
            var value = StreamBytes()
            value.put(UInt32(self.words.count))
            for word in self.words { word.withUnsafeBytes { value.putCounted($0) } }
            return value.bytes
        }
    }

    private struct Writer {
        var random: Random
        var last = StreamID.zero

        /// Mostly as XADD gives them; now and then as far away as an ID can be, or in the middle of a millisecond.
        mutating func id() -> StreamID? {
            switch self.random.below(40) {
            case 0..<10: self.last = self.last.next ?? .highest
            case 10: self.last.sequence += min(self.random.below(1 << 40), .max - self.last.sequence)
            case 11: self.last.sequence = .max - self.random.below(3)
            case 12: self.last.milliseconds += min(self.random.next(), .max - self.last.milliseconds) / 2
            default:
                guard self.last.milliseconds < .max - 100 else { return nil }
                self.last = StreamID(
                    milliseconds: self.last.milliseconds + 1 + self.random.below(90),
                    sequence: self.random.chance(1, in: 9) ? self.random.below(300) : 0)
            }
            return self.last
        }

        mutating func words() -> [[UInt8]] {
            let names = [["name", "age", "town"], ["f"], [], ["town", "name"], ["name", "age", "city"]]
            let kind = self.random.chance(1, in: 4) ? Int(self.random.below(5)) : 0
            return names[kind].flatMap { name -> [[UInt8]] in
                let length = self.random.chance(1, in: 50) ? self.random.below(3000) : self.random.below(12)
                return [bytes(name), (0..<length).map { _ in UInt8(truncatingIfNeeded: self.random.next()) }]
            }
        }
    }

    private func elements(of tree: PackedTree) -> [[UInt8]] {
        var found: [[UInt8]] = []
        tree.forEach { found.append(Array($0.key) + Array($0.value)) }
        return found
    }

    @Test(arguments: [1, 2, 3, 4, 5, 6] as [UInt64])
    func entriesAreThoseOfAnArray(seed: UInt64) {
        let nodes = TreeNodes(slabs: Slabs())
        var stream = Aggregate(.stream)
        var model: [Entry] = []
        var writer = Writer(random: Random(seed: seed))
        var kept: (tree: PackedTree, elements: [[UInt8]])?
        for step in 0..<1200 {
            switch writer.random.below(20) {
            case 0..<14:
                let before = writer.last
                guard let id = writer.id(), id > before else {
                    writer.last = before
                    break
                }
                let entry = Entry(id: id, words: writer.words())
                entry.key.withUnsafeBytes { key in
                    entry.value.withUnsafeBytes { stream.first.appendEntry(key, $0, nodes) }
                }
                model.append(entry)
            case 14..<18:
                guard !model.isEmpty else { break }
                let at = Int(writer.random.below(UInt64(model.count)))
                stream.first.remove(at: at, nodes)
                model.remove(at: at)
            default:
                // From the front, as XTRIM does; and out of the middle.
                let from = writer.random.chance(1, in: 2) ? 0 : Int(writer.random.below(UInt64(model.count + 1)))
                let end = min(model.count, from + Int(writer.random.below(writer.random.chance(1, in: 9) ? 300 : 6)))
                stream.first.remove(from..<end, nodes)
                model.removeSubrange(from..<end)
            }
            #expect(stream.count == model.count, "seed \(seed) step \(step)")
            #expect(stream.firstID == model.first?.id ?? .zero)
            if !model.isEmpty {
                let at = Int(writer.random.below(UInt64(model.count)))
                #expect(stream.id(at: at) == model[at].id, "seed \(seed) step \(step)")
                #expect(stream.position(of: model[at].id) == at, "seed \(seed) step \(step)")
                if let next = model[at].id.next {
                    #expect(stream.position(from: next) == at + 1, "seed \(seed) step \(step)")
                    let isThere = at + 1 < model.count && model[at + 1].id == next
                    #expect(stream.position(of: next) == (isThere ? at + 1 : nil), "seed \(seed) step \(step)")
                }
            }
            if step % 200 == 0 {
                #expect(self.elements(of: stream.first) == model.map { $0.key + $0.value }, "seed \(seed) step \(step)")
            }
            if step % 400 == 100 {
                nodes.beginCheckpoint()
                kept = (stream.first, model.map { $0.key + $0.value })
            }
            if step % 400 == 350, let old = kept {
                #expect(self.elements(of: old.tree) == old.elements, "seed \(seed) step \(step)")
                nodes.endCheckpoint()
                kept = nil
            }
            nodes.reclaim()
        }
        var reversed: [[UInt8]] = []
        let range = min(7, model.count)..<model.count
        stream.first.walkBackwards(range) { element, _ in
            reversed.append(Array(element.key) + Array(element.value))
            return true
        }
        #expect(reversed == model[range].reversed().map { $0.key + $0.value })
        let copy = stream.first.copied(nodes)
        #expect(self.elements(of: copy) == model.map { $0.key + $0.value })
        for var tree in [copy, stream.first] { tree.drop(nodes) }
        while nodes.hasDropped { nodes.reclaim() }
        #expect(nodes.usedBytes == 0)
    }

    /// Programs of before read it, and theirs are read: an entry is its ID and its words, each with its length.
    @Test func checkpointsHoldThemAsEver() throws {
        let machine = CacheMachine.small()
        var expected: [UInt8] = []
        for number in 1...300 as ClosedRange<UInt64> {
            let value = "\(number)"
            machine.write("xadd", "x", "\(number * 3)-1", "field", value, "other", "", index: number)
            let entry = Entry(
                id: StreamID(milliseconds: number * 3, sequence: 1),
                words: [bytes("field"), bytes(value), bytes("other"), []])
            expected += [16, UInt8(entry.value.count)] + entry.key + entry.value
        }
        let checkpoint = machine.wholeCheckpoint()
        let at = checkpoint.indices.first { checkpoint[$0...].starts(with: expected) }
        #expect(at != nil)
        #expect(try CacheMachine.restored(checkpoint, blockBytes: 777).wholeCheckpoint() == checkpoint)
    }

    @Test func successiveEntriesTakeLittle() {
        let machine = CacheMachine.small()
        let before = machine.usedMemory
        for number in 1...10_000 as ClosedRange<UInt64> {
            machine.write(
                "xadd", "x", "\(1_700_000_000_000 + number * 3)-0", "a field", "123456", "another one", "abcdef",
                index: number)
        }
        // Of 12 bytes of values.
        #expect((machine.usedMemory - before) / 10_000 < 20)
    }

    /// Bytes that are no entry are refused where they come from, as what follows relies on it.
    @Test func wordsAreWhole() {
        let entry = Entry(id: .zero, words: ["a", "b", "", "c"].map(bytes)).value
        #expect(entry.withUnsafeBytes { EntryWords.isWhole($0) })
        for length in entry.indices { #expect(!entry[..<length].withUnsafeBytes { EntryWords.isWhole($0) }) }
        #expect(!(entry + [0]).withUnsafeBytes { EntryWords.isWhole($0) })
        #expect(!Entry(id: .zero, words: [bytes("a")]).value.withUnsafeBytes { EntryWords.isWhole($0) })
    }
}
