import CFuse
import Fuzzing
import Glibc
import Testing

@testable import Mount

@Suite struct FuseRequestTests {
    @Test func aFileDoesNotBecomeItsOwnParent() throws {
        let kernel = Kernel(LocalStore())
        let (node, _) = try kernel.create("f")
        #expect(throws: PosixError(EINVAL)) { try kernel.rename("f", to: "g", into: node) }
        #expect(throws: PosixError(ENOTDIR)) { try kernel.link("f", as: "g", in: node) }
    }

    @Test func aLinkLongerThanAPathIsNotRead() throws {
        let kernel = Kernel(LocalStore())
        let target = Kernel.name(String(repeating: "x", count: 5000))
        let link = try kernel.call(FUSE_SYMLINK, 1, Kernel.name("link") + target, as: fuse_entry_out.self)
        #expect(throws: PosixError(ENAMETOOLONG)) { try kernel.call(FUSE_READLINK, link.nodeid) }
    }
}

@Suite struct FuseFuzzTests {
    /// Each input is a session of requests. Their fields are small numbers, so that they name nodes and handles that exist, or extremes.
    @Test func noRequestTraps() throws {
        for var fuzzer in FuzzInputs("sessions of 100 FUSE requests", quick: 100) {
            let kernel = Kernel(LocalStore(version: fuzzer.pick([3, 7])))
            let (node, handle) = try kernel.create("f")
            try kernel.write(node, handle, 0, [1, 2, 3])
            let numbers: [UInt64] = [
                0, 0, 0, 1, 2, 3, 8, 64, node, handle, 0o40755, 0o100644, 1 << 32, 1 << 63 - 1, 1 << 63, .max,
            ]
            for _ in 0..<100 {
                var body = (0..<fuzzer.pick([0, 1, 2, 3, 4, 5, 7, 11])).flatMap { _ in
                    [UInt8](value: fuzzer.pick(numbers))
                }
                for _ in 0..<fuzzer.below(3) {
                    body += Kernel.name(fuzzer.pick(["f", "g", ".", fuzzer.seed % 2 == 0 ? ".." : ""]))
                }
                if fuzzer.below(4) == 0 { body = fuzzer.damage(body, marks: [0, 1, 0x2f, 0x7f, 0xff]) }
                let request = Kernel.request(
                    fuse_opcode(UInt32(1 + fuzzer.below(52))), fuzzer.pick([1, 1, node, 3, .max]), body)
                try request.withUnsafeBytes { bytes in
                    _ = kernel.files.answer(try #require(FuseRequest(bytes), "seed \(fuzzer.seed)"))
                }
            }
        }
    }
}
