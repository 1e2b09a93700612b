import AdminAPI
import FoundationEssentials
import Testing

@Suite struct AdminAPITests {
    /// Nodes of earlier releases understand exactly these words.
    @Test(arguments: [
        "STATUS", "INCIDENTS", "SCRUB", "SCRUB NOW", "RESUME", "TRANSFER default", "TRANSFER default 2", "BALANCE",
        "BALANCE on", "SPACE LIST",
        "SPACE CREATE a", "SPACE CREATE a KIND files STRATEGY in-sync COPIES 3 MIN-COPIES 2 MAX-LAG 1,2,3",
        "SPACE ALTER a COPIES 5", "SPACE DROP a", "SPACE COPY a", "SPACE RECOVER a 1,3", "NODE LIST",
        "NODE ADD 4=h:1", "NODE ADD 4=h:1 SPARE", "NODE REMOVE 2 FORCE DRY-RUN", "NODE REPLACE 2 WITH 4 FORCE",
        "NODE DRAIN 2 DRY-RUN", "NODE RESUME 2", "QUARANTINE LIST", "QUARANTINE SHOW q-1", "QUARANTINE REPLAY q-1",
        "QUARANTINE REPLAY q-1 DRY-RUN", "QUARANTINE DROP q-1", "FILES ENV", "FILES DF", "FILES CHECK a",
        "FILES KEY LIST", "FILES KEY CREATE a read", "FILES KEY CREATE a write", "FILES KEY DROP k",
        "FILES SNAPSHOT LIST a", "FILES SNAPSHOT TAKE a b", "FILES SNAPSHOT DROP a b", "SPACE RETRY a", "UNBAN 12",
    ])
    func aRequestSurvivesWordsAndJSON(text: String) throws {
        let words = text.split(separator: " ").map(String.init)
        let request = try AdminRequest(words: words)
        #expect(request.words == words)
        #expect(try AdminRequest(words: words.map { $0.lowercased() }) == request)
        #expect(try JSONDecoder().decode(AdminRequest.self, from: JSONEncoder().encode(request)) == request)
        #expect(throws: AdminError.self) { try AdminRequest(words: words + ["x", "y"]) }
    }

    private func text(_ response: AdminResponse) -> String { String(decoding: response.body, as: UTF8.self) }

    @Test func aNullableFieldIsNullOnlyInAResponse() throws {
        let outcome = TransferOutcome(group: "a", from: 1)
        #expect(self.text(.transfer(outcome)) == #"{"from":1,"group":"a","to":null}"#)
        #expect(try !String(decoding: JSONEncoder().encode(outcome), as: UTF8.self).contains("to"))
        #expect(self.text(.resumed(ResumeOutcome(resumes: false))) == #"{"resumes":false}"#)
        #expect(self.text(.spaceRecovered(SpaceRecovery(aside: [3], deleted: []))) == #"{"aside":[3],"deleted":[]}"#)
    }

    @Test func theStatusOfAnEarlierReleaseDecodes() {
        let status = AdminJSON.decode(NodeStatus.self, from: #"{"id":1,"state":"up","groups":[],"certificate":null}"#)
        #expect(status == NodeStatus(id: 1, state: .up, groups: []))
    }

    @Test func theWordsOfALaterReleaseAreKept() throws {
        let json = #"{"kind":"queue","name":"a","settings":{"strategy":"chain"}}"#
        let space = try #require(AdminJSON.decode(SpaceDefinition.self, from: json))
        #expect("\(space.kind)" == "queue")
        #expect(self.text(.definitions([space])) == "[\(json)]")
    }

    /// As release 0.8.0 words them.
    private static let errors: [(String, AdminError.Kind, AdminError.Code?)] = [
        ("ERR node 2 lacks the room: add a node first, or pass --force", .refused, .needsForce),
        ("ERR this node wants TLS: rediss:// instead of redis://", .refused, .needsTLS),
        ("ERR usage: KINTSUGI STATUS | INCIDENTS", .refused, .unknownRequest),
        ("ERR usage: KINTSUGI SPACE LIST", .refused, nil),
        ("ERR unknown command 'KINTSUGI'", .refused, .notANode),
        ("TLS TLS: certificate verify failed", .untrusted, .badCertificate),
        ("TIMEOUT the space 'a' was created, but has no leader yet", .timedOut, .unready),
        ("NOPERM still waiting", .denied, nil), ("LATER a reason", .other, nil), ("", .other, nil),
    ]

    @Test(arguments: errors)
    func anErrorReplyHasAKindAndACode(reply: String, kind: AdminError.Kind, code: AdminError.Code?) {
        let error = AdminError(reply: reply)
        #expect(error.kind == kind && error.code == code)
    }

    @Test func usersTextStaysText() {
        let write = QuarantineContents.Write(at: "", node: 1, command: ["set", "\"},{\\\u{0}\n/é"])
        let contents = QuarantineContents(id: "q-1", writes: [write])
        #expect(AdminJSON.decode(QuarantineContents.self, from: self.text(.quarantineContents(contents))) == contents)
    }
}
