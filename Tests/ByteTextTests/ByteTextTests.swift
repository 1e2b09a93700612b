import ByteText
import Fuzzing
import Glibc
import Testing

@Suite struct ByteTextTests {
    @Test func separatorsAreFoundBeforeCombiningMarks() {
        #expect("a=\u{301}b".cut(at: "=")?.before == "a")
        #expect("a,\u{301},,b".fields(",").count == 3)
        #expect("\u{212a}ey".removing(prefix: "K") == nil)
        #expect(!"\u{e9}".hasSameBytes(as: "e\u{301}"))
    }

    @Test func filesHaveAnyLineEndsAndEncoding() {
        #expect("\u{feff}a\r\nb\rc\n\nd".lines == ["a", "b", "c", "", "d"])
        #expect(String(fileContents: [0xff, 0xfe, 0x61, 0, 0xe9, 0]) == "a\u{e9}")
        #expect(String(fileContents: [0xfe, 0xff, 0, 0x61]) == "a")
    }

    @Test func aShellReadsBackWhatWasQuoted() throws {
        let texts =
            [""]
            + FuzzInputs("shell words", quick: 300).prefix(300).map { fuzzer in
                var fuzzer = fuzzer
                return fuzzer.text()
            }
        let shell = try #require(popen(#"printf '%s\0' "# + texts.map(\.shellQuoted).joined(separator: " "), "r"))
        defer { pclose(shell) }
        var output: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(shell)) { output.append(byte) }
        #expect(output == texts.flatMap { Array($0.utf8) + [0] })
    }

    @Test func aTerminalIsShownNoControlCharacters() {
        #expect("\u{e9}\u{1b}[2J\r\n\u{9b}\u{202e}".escapedForTerminal() == #"é\u{1b}[2J\r\n\u{9b}\u{202e}"#)
        #expect("a\n\u{7}".escapedForTerminal(keepingLines: true) == "a\n\\u{7}")
    }
}
