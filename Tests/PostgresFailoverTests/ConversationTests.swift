import PostgresFailover
import PostgresMessages
import Testing

@Suite struct ConversationTests {
    /// Each is a kind and a body.
    func bytes(_ messages: [String]) -> [UInt8] {
        messages.flatMap { message -> [UInt8] in
            let text = Array(message.utf8)
            return [text[0], 0, 0, 0, UInt8(text.count + 3)] + text.dropFirst()
        }
    }

    @Test(arguments: [
        ["CINSERT 0 1\0", "ZI"], ["CINSERT 0 1\0"], ["CCOMMIT\0", "CBEGIN\0", "ZT"], ["CUPDATE 0\0", "ZT"],
        ["CUPDATE 1\0", "ZI", "CBEGIN\0", "ZT"], ["Drow", "CUPDATE 1\0", "ZT"], ["Eerror", "ZE"], ["Anotification"],
    ])
    func theseRepliesAreHeld(messages: [String]) throws {
        var conversation = Conversation()
        #expect(try conversation.serverSent(self.bytes(messages)) == true)
    }

    @Test func aChangeInAnOpenTransactionIsNotHeld() throws {
        var conversation = Conversation()
        #expect(try conversation.serverSent(self.bytes(["2", "CUPDATE 10\0", "ZT"])) == false)
    }

    @Test func aStreamHasTheSameMessagesWhereverItIsCut() throws {
        let messages = ["S", "D" + String(repeating: "x", count: 200), "CSELECT 1\0", "ZI"]
        let stream = self.bytes(messages)
        for cut in 0...stream.count {
            var scanner = MessageScanner()
            var found: [String] = []
            for part in [stream[..<cut], stream[cut...]] {
                try scanner.scan(Array(part)) { found.append(String($0) + String(decoding: $1, as: UTF8.self)) }
            }
            #expect(found == messages.map { String($0.prefix(124)) })
        }
    }

    @Test(arguments: [["CCOPY 1\0", "ZI"], ["Ebad row", "ZI"], ["Eearly", "ZI", "Nnotice", "ZI"]])
    func aCopyIsOneRequestWhetherOrNotItsFirstSyncIsIgnored(ending: [String]) throws {
        var conversation = Conversation()
        try conversation.clientSent(self.bytes(["Pcopy", "B", "E", "S", "drow", "H", "c", "S", "Qcommit"]))
        for reply in ["1", "2", "G"] + ending + ["CCOMMIT\0", "ZI"] {
            #expect(!conversation.isIdle)
            try conversation.serverSent(self.bytes([reply]))
        }
        #expect(conversation.isIdle)
    }

    @Test func theOutcomeIsOpenUntilTheLastByteOfTheLastReply() throws {
        var conversation = Conversation()
        for byte in self.bytes(["Qcommit", "Pparse", "Eexecute", "S"]) { try conversation.clientSent([byte]) }
        for byte in self.bytes(["CCOMMIT\0", "ZI", "1", "ZI"]) {
            #expect(!conversation.isIdle)
            try conversation.serverSent([byte])
        }
        #expect(conversation.isIdle)
        #expect(throws: MessageScanner.Malformed.self) { try conversation.clientSent([81, 0, 0, 0, 3]) }
    }
}
