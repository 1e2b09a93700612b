import Testing

@testable import PointInTime

@Suite struct PostgresOriginTests {
    @Test func anOriginIsReadAsItWasWritten() {
        let text = "3fa9-1/20270105-030000/8589934592/1799118000000000000/50331648/1799118060000000000"
        #expect(PostgresOrigin(text)?.text == text)
    }

    @Test(arguments: ["", "a-0/b/1/2/3", "a/b/1/2/3/4", "a-0/b/1/2/-3/4", "a-0/b/1/2/18446744073709551615/4"])
    func aMalformedOriginIsRefused(text: String) { #expect(PostgresOrigin(text) == nil) }
}
