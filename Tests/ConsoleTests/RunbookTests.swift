import Foundation
import Testing

@testable import Console

@Suite struct RunbookTests {
    @Test(arguments: Runbook.allCases) func aRunbookIsAHeadingOfItsPage(runbook: Runbook) throws {
        let root = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..")
        let page = try String(contentsOf: root.appending(path: runbook.page), encoding: .utf8)
        #expect(page.contains("# \(runbook.rawValue)\n"))
    }
}
