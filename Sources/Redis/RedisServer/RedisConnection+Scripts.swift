import Cache
import DequeModule
import NIOCore
import NodeCore
import RedisProxy

/// Scripts that take long.
///
/// One in the log holds up every replica until it has done all that one may, and again at each start: nobody can kill it, as each
/// replica would end it at another step. So a script that this node does not know is first tried as a read (`CacheMachine.trial`).
/// That catches the loop that never ends, which is the common mistake; not one that ends with other arguments, or writes first.
extension RedisConnection {
    /// Scripts that are remembered in a space; with one more all are tried again.
    private static let maxTried = 1024

    func submitScript(_ spec: CommandSpec, _ arguments: RedisArguments) {
        // Where two have the same hash, one goes without a trial.
        var hasher = Hasher()
        hasher.combine(bytes: arguments[1])
        let script = hasher.finalize()
        // A script that may have run must get that run's reply, and not a trial's.
        let skipsTrial = self.intake.hasGivenUp || self.proxy?.isInDoubt == true
        guard !self.server.clients(besides: self).triedScripts.contains(script), !skipsTrial else {
            return self.submit(spec, arguments)
        }
        self.onTrial = []
        self.encode(spec.id, arguments, database: self.state.database, into: &self.onTrial)
        self.submit(.read, CommandCoding.encode(.trial, [self.onTrial]), .trial(script))
    }

    /// Whether the script goes on into the log; else the trial's reply is its own. A leader with an older program, asked by a node
    /// without a copy, knows no trials.
    func passes(trial script: Int, _ reply: UnsafeRawBufferPointer) -> Bool {
        let command = self.onTrial
        self.onTrial = []
        guard reply.first != 0x2d || reply.starts(with: "-ERR malformed".utf8), let context = self.context else {
            return false
        }
        let clients = self.server.clients(besides: self)
        if clients.triedScripts.count >= Self.maxTried { clients.triedScripts = [] }
        clients.triedScripts.insert(script)
        // Not within a delivery: replies keep their order.
        context.eventLoop.assumeIsolated().execute {
            guard self.context != nil,
                case .operation(_, let version, let isSilent, let bytes)? = self.replies.owed.first
            else { return }
            self.replies.replaceFirst(
                by: .operation(.command, version: version, isSilent: isSilent, bytes: command.count))
            self.noteAsked(0, bytes: command.count - bytes)
            self.isBlocked = false
            guard !self.isClosing else {
                if self.leaveToProxy() { return }
                return Array("-ERR nothing was written: the node is stopping\r\n".utf8).withUnsafeBytes(self.deliver)
            }
            self.askAgain(.write, command)
            self.server.backend?.turn()
        }
        return true
    }

    /// SCRIPT and FUNCTION. What is about the script that runs is answered here: in the log it would wait for the script's end.
    func manageScripts(_ spec: CommandSpec, _ arguments: RedisArguments) {
        let isFunction = spec.id == .function
        guard Self.isAboutRunningScript(spec, arguments), let script = self.server.backend?.pausedScript(in: self.space)
        else {
            // A function's name may stand for another text from now on.
            if isFunction { self.server.spaces[self.space]?.triedScripts = [] }
            let changes: [StaticString] = ["load", "delete", "flush", "restore"]
            guard isFunction, changes.contains(where: { arguments.isWord(1, $0) }) else {
                return self.submit(spec, arguments)
            }
            var change: [UInt8] = []
            arguments.encode(spec.id, database: self.state.database, into: &change)
            return self.submitDefinition(change, .command)
        }
        if script.isFunction != isFunction {
            self.fail(Self.isBusy(with: script))
        } else if arguments.isWord(1, "stats") {
            self.answer(script.statistics)
        } else if script.kill() {
            self.answer { $0.ok() }
        } else {
            self.fail("UNKILLABLE the script is in the log, and runs at every node: it ends by itself within seconds")
        }
    }

    /// Says BUSY where a script has run for longer than `busy-reply-threshold`; whether it did.
    func refuseBesideScript(_ spec: CommandSpec, _ arguments: RedisArguments) -> Bool {
        guard let script = self.server.backend?.pausedScript(in: self.space),
            script.milliseconds >= self.server.busyMilliseconds, !Self.isAboutRunningScript(spec, arguments),
            ![.auth, .hello, .multi, .discard, .watch, .unwatch, .quit, .reset, .kintsugi].contains(spec.id)
        else { return false }
        self.server.statistics.rejected(spec.id)
        if spec.id == .exec { self.abort(Self.isBusy(with: script)) } else { self.fail(Self.isBusy(with: script)) }
        return true
    }

    private static func isAboutRunningScript(_ spec: CommandSpec, _ arguments: RedisArguments) -> Bool {
        guard spec.id == .script || spec.id == .function else { return false }
        return arguments.isWord(1, "kill") || spec.id == .function && arguments.isWord(1, "stats")
    }

    private static func isBusy(with script: PausedScript) -> String {
        "BUSY Redis is busy running a script. You can only call \(script.isFunction ? "FUNCTION" : "SCRIPT") KILL."
    }
}
