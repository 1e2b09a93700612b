import Replication

/// Calls of the state machine, made so that a crash note names them.
extension Group {
    func run(
        _ command: UnsafeRawBufferPointer, as key: CommandKey, at point: LogPoint, from client: ClientID,
        _ call: inout Call
    ) -> Completion {
        guard let guarded = self.crashGuard else { return self.machine.apply(command, &call) }
        let name = self.describing?.name(of: command, isRead: false) ?? "unknown"
        // The command is recorded before it runs, because nothing can be recorded once it has crashed.
        guarded.willRun(key, named: name, at: point)
        guarded.recorder.begin(MachineWork(command, named: name, from: client, at: call.index, as: key))
        let completion = self.machine.apply(command, &call)
        // A command that has only paused is not past yet, and may still crash when it continues.
        guarded.ran(at: point, isDone: completion == .done || completion == .needsTime)
        guarded.recorder.end()
        return completion
    }

    /// Runs a read, unless it is banned. Servers refuse banned requests too, but they see neither a guest's reads nor a
    /// shard's part of a request.
    func read(_ query: UnsafeRawBufferPointer, from client: ClientID, _ call: inout Call) -> Completion {
        guard let guarded = self.crashGuard else { return self.machine.read(query, &call) }
        // A paused read has begun already, and the state machine expects it to be finished.
        if !guarded.bans.isEmpty, !self.isReadPaused,
            let reason = guarded.bans.reason(for: query, in: self.id.rawValue),
            let reply = self.describing?.errorReply(reason, isRead: true)
        {
            call.reply = reply
            return .done
        }
        let name = self.describing?.name(of: query, isRead: true) ?? "unknown"
        guarded.recorder.begin(MachineWork(query, named: name, from: client, at: call.index, as: nil))
        defer { guarded.recorder.end() }
        return self.machine.read(query, &call)
    }
}
