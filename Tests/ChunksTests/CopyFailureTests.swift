import Testing

@testable import Chunks

@Suite struct CopyFailureTests {
    @Test func theCodeDoesNotDependOnTheText() {
        for failure in [CopyFailure("Disk quota exceeded", code: .diskFull), CopyFailure("Input/output error")] {
            #expect(CopyFailure(encoded: failure.encoded) == failure)
            #expect(failure.encoded.reversed().starts(with: failure.text.utf8.reversed()), "older nodes read the end")
        }
    }
}
