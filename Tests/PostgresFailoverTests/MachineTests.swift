import PostgresFailover
import Replication
import Testing

@Suite struct FailoverMachineTests {
    /// As they stand in logs.
    static let commands = [
        #"{"report":{"node":1,"report":{"host":"h","port":1,"versions":[15],"isDamaged":false,"settingsVersion":0,"bytes":0}}}"#,
        """
        {"create":{"founder":1,"holders":[1],"specification":{"strategyName":"consensus","version":15,"copies":1,\
        "maxLagBytes":1,"extensions":[],"settings":{},"settingsVersion":0}}}
        """,
        #"{"fenced":{"term":2,"node":1,"end":{"timeline":1,"lsn":9},"awaited":[]}}"#,
        #"{"promoted":{"term":2,"ancestors":[{"timeline":1,"lsn":9}]}}"#,
        #"{"count":{"epoch":0,"quorum":{"members":[1],"size":1,"lag":0}}}"#,
        #"{"place":{"epoch":1,"holders":[1,2]}}"#, #"{"handOver":{"term":2,"successor":2}}"#,
    ]

    let machine = FailoverMachine()

    init() { for command in Self.commands { #expect(self.apply(command) == [1], "\(command)") } }

    func apply(_ command: String, version: UInt16 = 7) -> [UInt8] {
        var call = Call()
        call.version = version
        _ = Array(command.utf8).withUnsafeBytes { self.machine.apply($0, &call) }
        return call.reply
    }

    @Test func repeatedAndMalformedCommandsDoNothing() {
        for command in Self.commands[1...5] + ["", "{", #"{"other":{}}"#] { #expect(self.apply(command) == [0]) }
    }

    /// Nodes of that version must store the same state.
    @Test func anEntryOfVersion7HasItsOldEffect() {
        let report = Self.commands[0].replacing(#""bytes":0"#, with: #""bytes":0,"isWithdrawn":true"#)
        let diagnosis = #"{"diagnose":{"node":1,"condition":{"room":"scarce","isHung":false}}}"#
        var expected = self.machine.record
        expected.revision += 1
        #expect([self.apply(report), self.apply(diagnosis)] == [[1], [0]])
        #expect(self.machine.record == expected)
        #expect([self.apply(report, version: 8), self.apply(diagnosis, version: 8)] == [[1], [1]])
        #expect(self.machine.record.nodes[1]?.isWithdrawn == true)
    }

    @Test func anEntryOfVersion8HasItsOldEffect() {
        let report = Self.commands[0].replacing(#""bytes":0"#, with: #""bytes":0,"exposed":{"timeline":2,"lsn":50}"#)
        _ = self.apply(report, version: 8)
        #expect(self.machine.record.exposed == nil && self.machine.record.nodes[1]?.exposed == nil)
        _ = self.apply(report, version: 9)
        #expect(self.machine.record.exposed?.lsn == 50)
    }

    @Test func rule6AReadShowsThatTheTermHasEnded() {
        #expect(self.apply(#"{"depose":{"term":2}}"#) == [1])
        var call = Call()
        _ = self.machine.read(UnsafeRawBufferPointer(start: nil, count: 0), &call)
        #expect(call.reply == FailoverMachine.reply(forTerm: 3))
    }

    @Test func aCheckpointRestoresTheRecord() throws {
        let restored = FailoverMachine()
        self.machine.beginCheckpoint()
        while true {
            let block = self.machine.nextBlock(maxBytes: 50)
            try block.bytes.withUnsafeBytes { try restored.restore($0, isLast: block.isLast) }
            if block.isLast { break }
        }
        #expect(restored.record == self.machine.record)
    }
}
