import ArgumentParser
import Glibc
import Platform
import Terminal
import Tickles

/// For `packaging/kintsugi-address`, which runs it as root for each round.
struct TickleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tickle",
        abstract: "Send bare ACKs from the floating address to the connections on standard input.",
        shouldDisplay: false)

    @Argument(help: "The floating address, which this host must hold.") var address: String

    func run() throws { try self.tickle() }

    fileprivate func tickle() throws(CommandFailure) {
        guard let address = HostAddress(self.address) else {
            throw CommandFailure.usage("'\(self.address)' is not \(FloatingAddress.form).")
        }
        do {
            let refused = try TickleSender(from: address).send(linesOf: STDIN_FILENO)
            if refused > 0 { note("Warning: \(refused) lines name no client of \(address.text), and were ignored.") }
        } catch {
            throw CommandFailure(code: 1, message: "Cannot tell the clients that \(address.text) has moved: \(error).")
        }
    }
}

extension KintsugiCommand {
    /// Runs `tickle` and exits, if the command line says so. It must be called before the program's first `await`, which
    /// ends the main thread as far as the C library knows. That thread would then stay root when the others give root up.
    package static func startTicklerIfAsked() {
        let words = Array(CommandLine.arguments.dropFirst())
        guard words.first == TickleCommand._commandName,
            let command = try? Self.parseAsRoot(words) as? TickleCommand
        else { return }
        do { try command.tickle() } catch { error.report(asJSON: false) }
        Glibc.exit(0)
    }
}
