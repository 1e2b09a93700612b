import Testing

@testable import Mount

/// Compared with a plain array of bytes.
struct FileImageTests {
    @Test("holds what was written, whatever the order", arguments: 0..<200)
    func model(seed: UInt64) {
        var random = SplitMix(state: seed)
        let object = (0..<random.below(300)).map { UInt8(truncatingIfNeeded: $0 * 7 + 1) }
        var image = FileImage(objectSize: UInt64(object.count))
        var model = object
        var parts: [FileImage.Part: [UInt8]] = [:]
        for step in 0..<60 {
            switch random.below(8) {
            case 0:
                let size = random.below(400)
                image.resize(to: UInt64(size))
                model = Array(model.prefix(size)) + [UInt8](repeating: 0, count: max(0, size - model.count))
            case 1:
                let (start, length) = (random.below(400), random.below(100))
                image.erase(UInt64(start)..<UInt64(start + length))
                for at in start..<max(start, min(start + length, model.count)) { model[at] = 0 }
            case 2:
                let part = FileImage.Part(upload: 1, number: UInt16(step), length: UInt64(image.written.count))
                parts[part] = image.written
                image.writtenBecame(part)
            default:
                let (start, length) = (random.below(350), random.below(60))
                let bytes = (0..<length).map { _ in UInt8(random.below(255) + 1) }
                bytes.withUnsafeBytes { image.write($0, at: UInt64(start)) }
                guard length > 0 else { break }
                if model.count < start + length {
                    model += [UInt8](repeating: 0, count: start + length - model.count)
                }
                model.replaceSubrange(start..<start + length, with: bytes)
            }
            func contents(_ pieces: [FileImage.Piece]) -> [UInt8] {
                pieces.flatMap { piece -> [UInt8] in
                    let range = Int(piece.offset)..<Int(piece.offset + piece.length)
                    switch piece.source {
                    case .object: return Array(object[range])
                    case .part(let part): return Array(parts[part]![range])
                    case .memory, .zeros, .hole: return image.bytes(of: piece)
                    }
                }
            }
            #expect(contents(image.pieces) == model)
            #expect(image.size == UInt64(model.count))
            #expect(zip(image.pieces, image.pieces.dropFirst()).allSatisfy { $0.end == $1.start && $0.length > 0 })
            let from = random.below(400)
            let range = UInt64(from)..<UInt64(from + random.below(100))
            #expect(contents(image.pieces(in: range)) == Array(model.dropFirst(from).prefix(range.count)))
        }
    }
}

struct SplitMix {
    var state: UInt64

    mutating func next() -> UInt64 {
        self.state &+= 0x9e37_79b9_7f4a_7c15
        var z = self.state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }

    mutating func below(_ bound: Int) -> Int { bound == 0 ? 0 : Int(self.next() % UInt64(bound)) }
}
