import Replication
import Testing

@testable import Cache

/// Trees beside arrays that hold the same.
@Suite struct PackedTreeTests {
    private struct Pair {
        let nodes = TreeNodes(slabs: Slabs())
        var tree = PackedTree()
        var model: [(key: [UInt8], value: [UInt8])] = []
        var random: Random

        mutating func blob() -> [UInt8] {
            let length = self.random.chance(1, in: 100) ? self.random.below(3000) : self.random.below(30)
            return (0..<length).map { _ in UInt8(truncatingIfNeeded: self.random.next()) }
        }

        func isEqual() -> Bool {
            var elements: [([UInt8], [UInt8])] = []
            self.tree.forEach { elements.append((Array($0.key), Array($0.value))) }
            return elements.elementsEqual(self.model, by: ==)
        }
    }

    /// By position: insertions, replacements, removals of one and of many, anywhere and at the ends.
    @Test(arguments: [1, 2, 3, 4] as [UInt64])
    func positionsAreThoseOfAnArray(seed: UInt64) {
        var pair = Pair(random: Random(seed: seed))
        for step in 0..<4000 {
            let count = pair.model.count
            let position = [0, count, Int(pair.random.below(UInt64(count + 1)))][Int(pair.random.below(3))]
            let element = (key: pair.blob(), value: pair.blob())
            element.key.withUnsafeBytes { key in
                element.value.withUnsafeBytes { value in
                    switch pair.random.below(10) {
                    case 0..<6:
                        pair.tree.insert(key, value, at: position, pair.nodes)
                        pair.model.insert(element, at: position)
                    case 6 where position < count:
                        pair.tree.replace(key, value, at: position, pair.nodes)
                        pair.model[position] = element
                    case 7..<9 where position < count:
                        pair.tree.remove(at: position, pair.nodes)
                        pair.model.remove(at: position)
                    default:
                        guard pair.random.chance(1, in: 30) else { return }
                        let end = position + Int(pair.random.below(UInt64(count - position + 1)))
                        pair.tree.remove(position..<end, pair.nodes)
                        pair.model.removeSubrange(position..<end)
                    }
                }
            }
            #expect(pair.tree.count == pair.model.count, "seed \(seed) step \(step)")
            if step % 200 == 0 { #expect(pair.isEqual(), "seed \(seed) step \(step)") }
            if let last = pair.model.indices.last {
                let at = Int(pair.random.below(UInt64(last + 1)))
                #expect(pair.tree[at].value.elementsEqual(pair.model[at].value), "seed \(seed) step \(step)")
            }
        }
        #expect(pair.isEqual())
        var reversed: [[UInt8]] = []
        pair.tree.walkBackwards(10..<500) { element, _ in
            reversed.append(Array(element.value))
            return true
        }
        #expect(reversed == pair.model[10..<min(500, pair.model.count)].reversed().map(\.value))
    }

    /// By key; and what a checkpoint keeps stays as it was, while the tree goes on changing.
    @Test(arguments: [1, 2, 3, 4] as [UInt64])
    func keysAreInOrderAndOldTreesStay(seed: UInt64) {
        var pair = Pair(random: Random(seed: seed))
        var kept: (tree: PackedTree, elements: [([UInt8], [UInt8])])?
        let empty = pair.nodes
        for step in 0..<1500 {
            let key = Array("\(pair.random.below(600))".utf8) + (pair.random.chance(1, in: 5) ? [0, 0] : [])
            let value = pair.blob()
            let at = pair.model.firstIndex { !$0.key.lexicographicallyPrecedes(key) } ?? pair.model.count
            let isThere = at < pair.model.count && pair.model[at].key == key
            if pair.random.below(3) == 0 {
                #expect(key.withUnsafeBytes { pair.tree.remove($0, pair.nodes) } == isThere)
                if isThere { pair.model.remove(at: at) }
            } else {
                let isNew = key.withUnsafeBytes { key in
                    value.withUnsafeBytes { pair.tree.set(key, $0, pair.nodes) }
                }
                #expect(isNew != isThere, "seed \(seed) step \(step)")
                if isThere { pair.model[at] = (key, value) } else { pair.model.insert((key, value), at: at) }
            }
            if step % 500 == 100 {
                pair.nodes.beginCheckpoint()
                kept = (pair.tree, pair.model.map { ($0.key, $0.value) })
            }
            if step % 500 == 400, let old = kept {
                var elements: [([UInt8], [UInt8])] = []
                old.tree.forEach { elements.append((Array($0.key), Array($0.value))) }
                #expect(elements.elementsEqual(old.elements, by: ==), "seed \(seed) step \(step)")
                pair.nodes.endCheckpoint()
                kept = nil
            }
            pair.nodes.reclaim()
        }
        #expect(pair.isEqual())
        pair.tree.drop(pair.nodes)
        while empty.hasDropped { empty.reclaim() }
        #expect(empty.usedBytes == 0)
    }
}
