import Replication
import Testing

@testable import Cache

/// A node keeps texts that it has compiled lately. Which ones is its own affair: what a script comes to is always the same.
@Suite struct CompiledScriptTests {
    @Test(arguments: [
        // The order of tables as keys is that of their addresses.
        "local t = {} for i = 1, 50 do t[{}] = i end local s = '' for _, i in pairs(t) do s = s .. i .. ',' end return s",
        // Where memory ends.
        """
        local t = {}
        pcall(function() while true do t[#t + 1] = string.rep('x', 1000) .. #t end end)
        local n = #t t = nil return n
        """,
    ])
    func aScriptIsTheSameWhetherItsTextWasCompiledBefore(script: String) {
        let machine = CacheMachine.small()
        // Only there can a script catch a lack of memory, and tell where that was.
        machine.isBeforeVersion10 = script.contains("pcall")
        let first = machine.write("eval", script, "0", index: 1)
        #expect(!first.hasPrefix("-"))
        #expect(machine.write("eval", script, "0", index: 2) == first)
        for other in 3..<103 { machine.write("eval", "return \(other)", "0", index: LogIndex(other)) }
        #expect(machine.write("eval", script, "0", index: 103) == first, "its text is compiled anew")
    }
}
