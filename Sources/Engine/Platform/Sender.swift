import CKintsugi
import Replication

/// The client's request that a server makes a command for. A SQL commit or an upload is another command at each attempt, so
/// only this tells that a crash would be repeated.
package struct Sender: Sendable {
    @TaskLocal private static var own: Sender?

    let user: CrashLabel
    let request: Fingerprint

    /// Of the calling thread or task.
    package static var current: Sender? { Self.own }

    /// What the body submits to the core is this sender's.
    package static func acting<Result>(for sender: Sender?, _ body: () throws -> Result) rethrows -> Result {
        sender == nil && Self.own == nil ? try body() : try Self.$own.withValue(sender, operation: body)
    }

    func act(_ body: () async throws -> Void) async rethrows { try await Self.$own.withValue(self, operation: body) }

    /// For the crash note, if this client's request traps. Only on the core loop.
    package func note(as client: UInt64) {
        kintsugi_note_sender(client, self.user.text, self.request.length, self.request.hash)
    }
}
