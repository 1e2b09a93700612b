import Foundation
import Testing

@Suite(.serialized)
struct UserTests {
    @Test func everyRightAgainstEveryProtocolAndAdministrativeCommand() throws {
        let script = URL(fileURLWithPath: #filePath + "/../../../tools/accounts/rights.py").standardized.path
        let outcome = try Program.run(Program.python, [script, Program.kintsugi], seconds: 300)
        #expect(outcome.code == 0, "\(outcome.errors)")
    }
}
