import Accounts
import PostgresAccess
import Testing

@Suite struct RoleTests {
    private static let modern = RoleState.Server(version: 18, hasReaderGrants: false)

    private static func state(_ rows: [[String]] = []) -> RoleState { RoleState.all(named: ["web"], in: rows)[0] }
    private static func member(of group: String) -> [String] {
        ["web", "f", "t", "group", group, "web", Role.superuser]
    }

    @Test func reservedNamesHaveNoRoleOfTheirOwn() {
        let names = ["kintsugi_admin", "kintsugi_x", "pg_read_all_data", "public", "none", "postgres", "Public"]
        #expect(RoleState.all(named: names, in: []).map(\.name) == ["Public", "postgres"])
    }

    @Test func aRoleWhoseNameOnlyLooksLikeAUsersIsAnotherRole() {
        let kelvin = ["\u{212a}", "f", "t", "group", Role.owner, "\u{212a}", Role.superuser]
        #expect(RoleState.all(named: ["K"], in: [kelvin]).count == 2)
    }

    @Test func connectMakesALoginAndNoMembership() {
        #expect(Self.state().change(for: .connect, on: Self.modern).statements == [#"CREATE ROLE "web" LOGIN"#])
        #expect(Self.state().change(for: nil, on: Self.modern).statements == [])
    }

    @Test(arguments: [Right.connect, .read, nil])
    func aWriterThatLosesItsRightLosesTheOwner(right: Right?) {
        let statements = Self.state([Self.member(of: Role.owner)]).change(for: right, on: Self.modern).statements
        #expect(statements.first == #"REVOKE "kintsugi_owner" FROM "web" GRANTED BY "kintsugi_admin" CASCADE"#)
        #expect(!statements.contains { $0.hasPrefix("GRANT kintsugi_owner") })
    }

    @Test(arguments: [Right.connect, .read, nil])
    func onlyAWriterLosesItsObjectsWithItsRight(right: Right?) {
        #expect(Self.state([Self.member(of: Role.owner)]).change(for: right, on: Self.modern).reassigns)
        #expect(!Self.state([Self.member(of: Role.reader)]).change(for: right, on: Self.modern).reassigns)
    }

    @Test func powersAreGivenOnlyOnceAllNodesKnowThemButAlwaysTaken() {
        let writer = [Self.member(of: Role.owner)]
        #expect(Self.state(writer).change(for: .admin, isAdministrator: true, on: Self.modern).statements == [])
        let change = Self.state(writer + [Self.member(of: Role.operators)]).change(for: .admin, on: Self.modern)
        #expect(change.statements == [#"REVOKE "kintsugi_operator" FROM "web" GRANTED BY "kintsugi_admin" CASCADE"#])
    }

    @Test func aRoleThatAgreesNeedsNoChange() {
        #expect(Self.state([Self.member(of: Role.owner)]).change(for: .admin, on: Self.modern).statements == [])
    }

    @Test func aReaderCannotBecomeTheSharedReaderUnlessThatHasGrantsOnVersion15() {
        func grant(_ version: Int, hasReaderGrants: Bool) -> String? {
            Self.state().change(for: .read, on: .init(version: version, hasReaderGrants: hasReaderGrants)).statements
                .last
        }
        #expect(grant(16, hasReaderGrants: false) == #"GRANT kintsugi_reader TO "web" WITH INHERIT TRUE, SET false"#)
        #expect(grant(15, hasReaderGrants: false) == #"GRANT kintsugi_viewer TO "web""#)
        #expect(grant(15, hasReaderGrants: true) == #"GRANT kintsugi_reader TO "web""#)
    }

    @Test func aMigrationsRoleThatBecomesAWriterLeavesTheOwnerFirst() {
        let change = Self.state([["web", "f", "f", "owner", "web", Role.owner, Role.superuser]]).change(
            for: .write, on: Self.modern)
        #expect(change.reassigns)
        #expect(change.statements.map { $0.prefix(12) } == [#"ALTER ROLE ""#, #"REVOKE "web""#, "GRANT kintsu"])
    }

    @Test func sharedSettingsYieldToTheUsersOwnAndStayText() {
        let rows = [["f", "TimeZone=UTC"], ["f", #"app.note=a \ -c b=c"#], ["t", "timezone=Asia/Tokyo"]]
        #expect(SharedSettings(for: .read, rows: rows).options == #"-c app.note=a\ \\\ -c\ b=c"#)
        #expect(SharedSettings(for: .write, rows: []).options == "-c role=kintsugi_owner")
    }
}
