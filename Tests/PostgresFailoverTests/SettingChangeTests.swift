import PostgresFailover
import Testing

@Suite struct SettingChangeTests {
    @Test(
        arguments: [
            (
                "/**/ SET SESSION Ab TO '2 min';set \"c\"=5",
                [.set(name: "ab", value: "2 min"), .set(name: "c", value: "5")]
            ),
            (
                "set a = DEFAULT; reset b; reset all; discard all",
                [.reset(name: "a"), .reset(name: "b"), .resetAll, .resetAll]
            ),
            (
                "set local a = 1; update t set a = 1; alter role r set a = 1; select ';set a = 1'; discard temp; set \"",
                []
            ),
        ] as [(String, [SettingChange])])
    func onlyChangesOfTheSessionAreFound(sql: String, changes: [SettingChange]) {
        #expect(SettingChange.all(in: ArraySlice(sql.utf8)) == changes)
    }
}
