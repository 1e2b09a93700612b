package import Replication

/// Whether a request is accepted, waits or is refused. The policy is the same for every protocol and for the library.
extension NodeCore {
    /// Takes one command in canonical form. Its reply comes in `effects.replies`, for each client in the order of
    /// submission. O(bytes).
    ///
    /// - Parameter mayWait: if there is no room, the request is queued for up to `requestTimeout` instead of being refused.
    @discardableResult
    package func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from client: ClientID, to id: GroupID = .default,
        mayWait: Bool = false
    ) throws(Refusal) -> Admission {
        guard let group = self.entrance(id) else { throw .unknownGroup }
        guard self.admission.isEmpty || !self.admission.contains(client) else { throw .busy }
        let lane = AdmissionQueue.Lane(group: id, kind: kind)
        do throws(Refusal) {
            try self.check(kind, command, in: group)
            if !self.admission.isEmpty, mayWait, self.admission.first(in: lane) != nil { throw .busy }
        } catch {
            guard mayWait, error.isLackOfRoom, self.admission.hasRoom(for: command.count) else { throw error }
            let deadline = self.now + self.configuration.requestTimeout
            self.admission.append(.init(client: client, lane: lane, command: Array(command), deadline: deadline))
            return .queued
        }
        self.accept(kind, command, from: client, in: group)
        return .accepted
    }

    /// Takes back a queued request, without a reply. False if it has already left the queue.
    package func withdraw(_ client: ClientID) -> Bool { self.admission.remove(client) }

    /// Runs in each turn, after the groups have made what room they can.
    func admitQueued() {
        guard !self.admission.isEmpty else { return }
        for lane in self.admission.lanes {
            while let request = self.admission.first(in: lane),
                request.command.withUnsafeBytes({ self.settle(request, $0) })
            {
                self.admission.remove(request.client)
            }
        }
    }

    /// Admits or refuses a queued request. False if it has to wait longer.
    private func settle(_ request: AdmissionQueue.Request, _ command: UnsafeRawBufferPointer) -> Bool {
        let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
        let isOverdue = self.now >= request.deadline
        do throws(Refusal) {
            guard let group = self.entrance(request.lane.group) else { throw .unknownGroup }
            try self.check(request.lane.kind, command, in: group)
            // There is room, but this node may have been frozen, and the client may have tried another since.
            guard !isOverdue else { throw .busy }
            self.reply(nothing, to: request.client, .admitted)
            self.accept(request.lane.kind, command, from: request.client, in: group)
            self.effects.wantsTurn = true
        } catch {
            if error.isLackOfRoom, !isOverdue, !self.isStopping { return false }
            self.reply(nothing, to: request.client, .refused(error))
        }
        return true
    }

    private func check(_ kind: RequestKind, _ command: UnsafeRawBufferPointer, in group: Entrance) throws(Refusal) {
        if let copy = group.copy, copy.divergence?.isStuck == true || copy.halt != nil { throw .diverged }
        switch kind {
        case .write:
            guard command.count <= self.configuration.maxCommandBytes else { throw .tooLarge }
            guard !self.lacksDisks(group) || group.machine.freesDisk(command) else { throw .disksFull }
            guard !self.refusesWrites(group) else { throw .logFull }
            guard !self.lacksCopies(group) else { throw .tooFewCopies }
            guard
                group.origin.outstandingCommands + self.clients.held.count < self.configuration.maxOutstandingCommands,
                group.origin.outstandingBytes + self.clients.held.bytes < self.configuration.maxOutstandingBytes
            else { throw .busy }
            try self.checkDisks(for: command, in: group)
            try self.checkMemory(for: command, in: group)
        case .read, .wait:
            guard group.reads.count + self.clients.held.count < self.configuration.maxWaitingReads,
                group.reads.byteCount + self.clients.held.bytes < self.configuration.maxOutstandingBytes
            else { throw .busy }
        }
    }
}

extension Refusal {
    /// Such a refusal usually ends within moments.
    fileprivate var isLackOfRoom: Bool { self == .busy || self == .logFull }
}
