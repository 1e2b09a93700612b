import Cache
import DequeModule
import Listening
import Logging
import NIOCore
import RedisProxy
import Replication

/// Replies in the order of their requests, and how a connection ends.
extension RedisConnection {
    /// The reply of the oldest operation under way.
    func deliver(_ reply: UnsafeRawBufferPointer) {
        guard case .operation(let purpose, let version, let isSilent, let bytes)? = self.replies.owed.first else {
            return
        }
        if purpose == .blocking, self.server.goesOnWaiting(self, reply) { return }
        if self.proxy != nil, !self.tellProgress() { return }
        if case .trial(let script) = purpose, self.passes(trial: script, reply) { return }
        if purpose == .definition, reply.first != 0x2d { return self.spreadDefinitions(then: Array(reply)) }
        if purpose == .attachment { self.proxy?.attached(reply) }
        self.replies.answered(bytes: reply.count)
        self.measureReply(hasFailed: reply.first == 0x2d)
        self.noteAsked(-1, bytes: -bytes)
        if purpose != .command { self.isBlocked = false }
        self.server.statistics.replied(reply)
        switch purpose {
        case .blocking where reply.first == 0x2d && self.server.discovery.hangsUpOnWorkers(of: self.space):
            if !self.isClosing { self.closeAfterReplies() }
        case .durability where reply.first == UInt8(ascii: ":"):
            if isSilent { break }
            // What is acknowledged is on a disk, which stands for the master's.
            self.replies.output.writeStaticString("*2\r\n:1\r\n")
            self.replies.output.writeBytes(reply)
        case .command, .setting, .definition, .durability, .blocking, .trial, .administration, .attachment:
            if isSilent { break }
            if reply.first == 0x2d, self.replies.burst == 1, reply.starts(with: Self.nothingDone), self.failsAsAWhole {
                // The one word on which common clients try again by themselves. They send their whole pipeline again, so it
                // is only for a request that was alone.
                self.beginRefusing()
                self.replies.output.writeStaticString("-LOADING ")
                self.replies.output.writeBytes(reply.dropFirst())
            } else {
                ReplyConversion.append(reply, version: version, to: &self.replies.output)
            }
        case .watch:
            self.watched(reply, version: version, isSilent: isSilent)
        case .mixedTransaction:
            self.executed(reply, version: version, isSilent: isSilent)
        case .selection(let index):
            if reply.isEmpty {
                let mode = self.state.replyMode
                if isSilent { self.state.replyMode = .off }
                self.select(index)
                self.state.replyMode = mode
            } else if !isSilent {
                ReplyConversion.append(reply, version: version, to: &self.replies.output)
            }
        }
        self.markDirty()
        self.sendInvalidations(after: purpose)
        guard self.sendReadyReplies() else { return }
        if self.waitingAdministration != nil { self.startWaitingAdministration() }
        if self.intake.isPaused, self.waitsForElements {
            // What was asked before is answered: from now on its end is to be seen.
            self.intake.setPaused(false, in: self.context)
        } else if self.intake.isPaused {
            self.resume()
        } else if purpose == .blocking {
            // What came in meanwhile.
            self.process()
            self.server.backend?.turn()
        }
    }

    /// Goes on with what is owed, up to the next operation. False if it has come to a batch of subscriptions, or to the end.
    @discardableResult
    func sendReadyReplies() -> Bool {
        while let next = self.replies.takeReady() {
            switch next {
            case .operation: break
            case .subscriptions where self.isClosing: break
            case .subscriptions(let batch):
                self.server.begin(batch, of: self)
                return false
            case .local(let bytes): self.replies.output.writeBytes(bytes)
            case .close:
                self.finish()
                return false
            }
        }
        return true
    }

    private static let nothingDone = Array("-NOQUORUM nothing was written".utf8)

    /// Otherwise one shard has failed, and refusing the requests that follow would stop the healthy ones too.
    private var failsAsAWhole: Bool { self.shards == nil || self.server.outage.affects(self.space) }

    func watched(_ reply: UnsafeRawBufferPointer, version: Int, isSilent: Bool) {
        guard let state = WatchReply(reply) else {
            if !isSilent { ReplyConversion.append(reply, version: version, to: &self.replies.output) }
            return
        }
        let marksAbsence = self.server.backend?.supportsEviction ?? false
        for (at, key) in self.state.watchRequests.succeed().enumerated() {
            let mark = WatchMark(
                database: self.state.database, index: state.index, wasAbsent: marksAbsence && state.wasAbsent(at))
            self.state.watch(key, from: mark)
        }
        if !isSilent { self.replies.output.writeStaticString("+OK\r\n") }
    }

    /// A transaction with local commands took effect, or not: nothing else is owed, since input was blocked.
    private func executed(_ reply: UnsafeRawBufferPointer, version: Int, isSilent: Bool) {
        let queued = self.mixed
        self.mixed = []
        let operations = queued.count { if case .operation = $0 { true } else { false } }
        // Null where a watched key had changed; or an error.
        var head = ReplyBuffer()
        head.array(operations)
        guard reply.count >= head.bytes.count, reply.prefix(head.bytes.count).elementsEqual(head.bytes) else {
            if !isSilent { ReplyConversion.append(reply, version: version, to: &self.replies.output) }
            return
        }
        if !isSilent { self.replies.output.writeString("*\(queued.count)\r\n") }
        var offset = head.bytes.count
        var isTracked = true
        for command in queued {
            let wantsTracking = self.state.tracking?.tracksNextRead == true
            isTracked = isTracked && wantsTracking
            switch command {
            case .operation(let operation):
                if wantsTracking, !isTracked { self.invalidateReads(of: operation) }
                let end = ReplyConversion.end(of: reply, from: offset)
                if !isSilent {
                    ReplyConversion.append(
                        UnsafeRawBufferPointer(rebasing: reply[offset..<end]), version: self.state.version,
                        to: &self.replies.output)
                }
                offset = end
            case .local(let spec, let words):
                self.runQueued(spec, words, of: queued.count)
            }
        }
        self.state.tracking?.isException = false
    }

    func runQueued(_ spec: CommandSpec, _ words: [[UInt8]], of count: Int) {
        var ranges: [Range<Int>] = []
        var bytes: [UInt8] = []
        for word in words {
            ranges.append(bytes.count..<bytes.count + word.count)
            bytes += word
        }
        self.executing = count
        bytes.withUnsafeBytes { self.local(spec, RedisArguments(bytes: $0, ranges: ranges)) }
        self.executing = nil
    }

    /// A local answer in RESP3, made by `body`.
    func answer(_ body: (inout ReplyBuffer) -> Void) {
        if self.proxy?.isInDoubt == true, self.executing == nil, self.leaveToProxy() { return }
        self.local.removeAll()
        body(&self.local)
        self.local.bytes.withUnsafeBytes { self.server.statistics.replied($0) }
        // What confirms a subscription is pushed, and no reply.
        if self.state.replyMode == .off || self.state.replyMode == .skip, self.local.bytes.first != UInt8(ascii: ">") {
            return
        }
        if self.proxy != nil, self.local.bytes.first == UInt8(ascii: ">") { return self.confirmToProxy(self.local) }
        if self.replies.owed.isEmpty {
            self.local.bytes.withUnsafeBytes {
                ReplyConversion.append($0, version: self.state.version, to: &self.replies.output)
            }
            self.markDirty()
        } else {
            var buffer = ByteBuffer()
            self.local.bytes.withUnsafeBytes { ReplyConversion.append($0, version: self.state.version, to: &buffer) }
            let reply = Array(buffer.readableBytesView)
            if let batch = self.gathering {
                batch.steps.append(.refusal(reply))
            } else {
                self.replies.owe(.local(reply))
            }
        }
    }

    func write(_ bytes: [UInt8]) {
        if self.replies.owed.isEmpty {
            self.replies.output.writeBytes(bytes)
            self.markDirty()
        } else {
            self.replies.owe(.local(bytes))
        }
    }

    /// The server stops.
    func endAfterReplies() {
        // Each refusal lets the next request of a pipeline run, which may be postponed in turn.
        while self.giveUpPostponed() {}
        if self.isListeningForProxy, !self.isClosing { self.tellMessagePositions() }
        if self.proxy?.isProbe == true, !self.isClosing { self.write(ProxyRequest.stoppingNotice) }
        if !self.isClosing { self.closeAfterReplies() }
    }

    /// After all that is owed.
    func closeAfterReplies() {
        self.isClosing = true
        if self.replies.owed.isEmpty { self.finish() } else { self.replies.owe(.close) }
    }

    private func finish() {
        self.flush()
        guard let context = self.context else { return }
        // Behind all that is still to be sent, which a plain `close` would throw away.
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer())).whenComplete { _ in bound.value.linger() }
    }

    private func linger() {
        guard let context = self.context else { return }
        guard !self.intake.isEnded else { return self.close() }
        self.isLingering = true
        context.close(mode: .output, promise: nil)
        _ = context.channel.setOption(.autoRead, value: true)
        self.endLingering(in: 30)
    }

    /// A second after the client has sent anything, and at last all the same.
    private func endLingering(in seconds: Int) {
        guard let context = self.context else { return }
        self.hasHeardLately = false
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: .seconds(1)) {
            if bound.value.hasHeardLately, seconds > 1 {
                bound.value.endLingering(in: seconds - 1)
            } else {
                bound.value.close()
            }
        }
    }

    func markDirty() {
        guard !self.isDirty else { return }
        self.isDirty = true
        self.server.markDirty(self)
    }

    func flush() {
        self.isDirty = false
        guard let context = self.context, self.replies.output.readableBytes > 0 else { return }
        // A client may send a pipeline and close at once. A reply would reset the connection, and what waits behind a trial with it.
        if self.replies.output.readableBytes <= Self.flushBytes,
            case .operation(.trial, _, _, _)? = self.replies.owed.last
        {
            return
        }
        self.server.traffic.total.outputBytes += UInt64(self.replies.output.readableBytes)
        if let writer = self.writer {
            writer.write(self.replies.output)
        } else {
            context.writeAndFlush(self.wrapOutboundOut(self.replies.output), promise: nil)
        }
        let unsent = self.unsentBytes
        self.replies.flushed(unsent: unsent)
        self.noteHeldBytes()
        if !self.subscriptions.isEmpty, unsent > Subscribers.maxUnsentBytes { return self.endSlowSubscriber(unsent) }
        guard self.replies.isUnread(beyond: self.server.options.outputLimit), !self.isClosing else { return }
        self.server.logger.warning(
            "a client does not read its replies: its connection is closed",
            metadata: ["client": "\(self.remoteAddress)", "unsent": "\(unsent)"])
        self.close()
    }

    /// Looks again at what the client has taken meanwhile.
    func refreshHeldBytes() {
        guard self.replies.unsent > 0 else { return }
        self.replies.unsent = self.unsentBytes
        self.noteHeldBytes()
    }

    /// Bytes of replies that the kernel has not taken yet.
    var unsentBytes: Int {
        guard self.writer?.unsentBytes != 0, let context = self.context, !context.channel.isWritable else { return 0 }
        return (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
    }

    /// Everything of the session goes (RESET).
    func reset() {
        self.server.unsubscribe(self)
        self.endTracking()
        self.server.monitors.remove(self.id)
        self.become(nil)
        self.space = .default
        self.state.reset()
        self.redirection.readsAnywhere = false
        self.isAuthenticated = self.server.options.password == nil
    }
}
