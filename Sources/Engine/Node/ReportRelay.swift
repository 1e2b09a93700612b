import AdminAPI
import Formats
import NIOCore
import NodeCore
import Replication
import Transport

/// The latest report of each peer, with the ticket of the request that it answers.
struct ReportRelay {
    private var lastTicket: UInt64 = 0
    private var latest: [NodeID: (ticket: UInt64, json: [UInt8])] = [:]

    mutating func nextTicket() -> UInt64 {
        self.lastTicket += 1
        return self.lastTicket
    }

    mutating func receive(_ json: [UInt8], for ticket: UInt64, from node: NodeID) {
        if ticket > 0 { self.latest[node] = (ticket, json) }
    }

    /// An answer to a later request is at least as new.
    func report(of node: NodeID, for ticket: UInt64) -> [UInt8]? {
        self.latest[node].flatMap { $0.ticket >= ticket ? $0.json : nil }
    }
}

/// Reports travel on the peer connections, which work whatever passwords, certificates and firewalls the client ports have.
extension Runtime {
    /// Answers when each peer has sent its report or is no longer up, or after `patience`.
    func fetchPeerReports(within patience: Nanoseconds, _ answer: @escaping ([[UInt8]]) -> Void) {
        let ticket = self.reportRelay.nextTicket()
        let asked = self.core.peerStatus.filter { $0.isUp && $0.version >= Feature.relayedReports.version }.map(\.node)
        for node in asked { _ = self.transport.send(.reportWanted(ticket: ticket), to: node) }
        self.transport.flush()
        func isSettled() -> Bool {
            asked.allSatisfy { self.reportRelay.report(of: $0, for: ticket) != nil || !self.core.isUp($0) }
        }
        self.when(isSettled, atMost: patience) { _ in
            answer(asked.compactMap { self.reportRelay.report(of: $0, for: ticket) })
        }
    }

    func sendReport(for ticket: UInt64, to node: NodeID) {
        let report = self.report()
        self.serverLoop.submit { AdminJSON.encode(report) }.hop(to: self.loop).assumeIsolated().whenSuccess { json in
            _ = self.transport.send(.report(ticket: ticket, json: json), to: node)
            self.transport.flush()
        }
    }
}
