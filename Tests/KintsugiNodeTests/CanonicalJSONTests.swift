import FoundationEssentials
import Testing

@testable import KintsugiNode

@Suite struct CanonicalJSONTests {
    private enum Kind: Codable, Hashable {
        case plain
        case sized(Int, label: String?)
    }

    private struct Everything: Codable, Equatable {
        var texts = ["", "\"\\/\u{0}\u{1f}\n", "é😀"]
        var integers: [Int64] = [.min, 0, .max]
        var large = UInt64.max
        var wide = Int128.min
        var doubles = [0.1, -0.0, 1e300, .leastNonzeroMagnitude, .infinity, -.infinity]
        var float: Float = 0.1
        var optionals: [Set<Int>?] = [nil, [1, 2, 3]]
        var data = Data([0, 255])
        var url = URL(string: "http://localhost/a?b")!
        var decimal = Decimal(string: "12.345")!
        var date = Date(timeIntervalSinceReferenceDate: 1.5)
        var duration = Duration.milliseconds(1500)
        var byKind: [Kind: Set<String>] = [
            .plain: ["a", "b"], .sized(1, label: nil): [], .sized(2, label: "x"): ["c"],
        ]
        var byUUID = [UUID(): true, UUID(): false]
        var byNumber = [1: "a", 10: "b"]
    }

    private func text(_ value: some Encodable) throws -> String {
        String(decoding: try CanonicalJSON.encode(value), as: UTF8.self)
    }

    @Test func valuesComeBack() throws {
        let value = Everything()
        #expect(try CanonicalJSON.decode(Everything.self, from: CanonicalJSON.encode(value)) == value)
        #expect(try CanonicalJSON.decode(Double.self, from: CanonicalJSON.encode(Double.nan)).isNaN)
        #expect(try CanonicalJSON.decode(Int?.self, from: CanonicalJSON.encode(Int?.none)) == nil)
    }

    /// Checkpoints hold these bytes, and nodes of different versions compare them.
    @Test func theOrderIsFixed() throws {
        #expect(try self.text(Set(1...12)) == "[1,10,11,12,2,3,4,5,6,7,8,9]")
        #expect(try self.text(Optional(Set(1...9))) == "[1,2,3,4,5,6,7,8,9]")
        #expect(try self.text(["d": 1, "b": 2, "c": 3, "a": 4, "e": 5]) == #"{"a":4,"b":2,"c":3,"d":1,"e":5}"#)
        let byDouble: [Double: Set<Bool>] = [4: [], 3: [], 2.5: [true, false], 1: [], 0.5: []]
        #expect(try self.text(byDouble) == "[0.5,[],1.0,[],2.5,[false,true],3.0,[],4.0,[]]")
        #expect(
            try self.text([Kind.plain, .sized(1, label: "x")]) == #"[{"plain":{}},{"sized":{"_0":1,"label":"x"}}]"#)
    }

    @Test func nestingHasALimit() throws {
        struct Tree: Codable { var children: [Tree] }
        func tree(depth: Int) -> Tree { (0..<depth).reduce(Tree(children: [])) { tree, _ in Tree(children: [tree]) } }
        _ = try CanonicalJSON.decode(Tree.self, from: CanonicalJSON.encode(tree(depth: 99)))
        #expect(throws: EncodingError.self) { try CanonicalJSON.encode(tree(depth: 100)) }
    }
}
