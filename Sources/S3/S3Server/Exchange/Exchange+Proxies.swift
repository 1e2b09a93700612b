import Accounts
import Authentication
import Chunks
import Files
import NIOCore
import NIOHTTP1
import Replication
import S3Proxy

/// Requests that `kintsugi proxy` has passed on. Each is checked by its own signature, as any other. The proxy's key adds no right
/// to it, and only authenticates the note.
extension Exchange {
    /// Verifies the note, if the request has one.
    func admitProxy() async throws {
        guard self.request.header(ProxyNote.header) != nil else { return }
        guard let claim = self.proxy else { throw S3Error.invalidArgument("\(ProxyNote.header) is not valid.") }
        let authenticator = self.server.keys.authenticator
        // Without any bucket, so that only the master key and the keys of users are found.
        let key = try await self.noteDenial(of: claim.signed.accessKey) {
            let key = try await self.server.keys.key(claim.signed.accessKey, for: nil, of: [], self.node)
            guard key.bucket == nil, claim.signed.isSigned(for: claim.digest, with: key.secret) else {
                throw S3Error.accessDenied("The proxy's key does not match.")
            }
            return key
        }
        if let login = key.login, authenticator.renewed(login) == nil { throw AccessKeys.undecided }
        self.proxy?.key = key
        self.parts.logIn()
    }

    /// Adds what the proxy needs to know of an error. One that would deny an earlier attempt's effect is replaced.
    func forProxy(_ error: S3Error) -> S3Error {
        guard let proxy else { return error }
        let note: NodeNote
        switch error.remedy {
        case .anotherNode: note = .unavailable(mayHaveRun: self.mayHaveChanged)
        case .anotherLane: note = .stale
        case .laneInNewBucket: note = .created
        case nil: return proxy.change?.mayHaveRunBefore == true ? S3Error(.unjudged) : error
        }
        var error = error
        error.headers.append((ProxyNote.header, note.text))
        return error
    }

    // MARK: Lanes

    /// The answer has no note while the cluster takes no tickets.
    func openLane(in bucket: Bucket?) async throws {
        guard let proxy, let catalog = self.server.catalog, try await self.node.hasAgreed(on: .proxyTickets) else {
            return try await self.answer(.noContent)
        }
        let lane: S3Lane
        if let bucket, bucket.snapshot == 0, proxy.has(.write, in: bucket) {
            let mark = try await catalog.mark(of: bucket)
            let open = LaneCommand.open(owner: proxy.owner, nonce: .random(in: 1 ... .max))
            guard case .session(let id) = try await self.node.send(.proxied(open), to: bucket.group) else {
                throw S3Error.internalError
            }
            lane = .inBucket(mark, id)
        } else {
            lane = .outside(firstGroup: try await self.firstGroupOfNewBucket(instead: bucket, in: catalog))
        }
        let note = NodeNote.lane(lane, isNamedByHost: self.request.isBucketInHost)
        try await self.answer(.noContent, [(ProxyNote.header, note.text)])
    }

    /// A bucket that was created just before this number was read would be below it, and its drop would go unnoticed.
    private func firstGroupOfNewBucket(instead bucket: Bucket?, in catalog: BucketCatalog) async throws -> UInt32 {
        // Nothing can be created with 0, which is the group of no space.
        guard bucket == nil else { return 0 }
        let firstGroup = try await catalog.nextGroup()
        guard try await !self.node.spaces().contains(where: { $0.name == self.request.bucket }) else {
            throw S3Error.behind
        }
        return firstGroup
    }

    // MARK: Changes

    /// Comes after the check of the request's rights, and before anything is read for it.
    ///
    /// - Returns: false if the request has been answered.
    func beginChange(_ operation: Operation, in bucket: Bucket?) async throws -> Bool {
        guard let proxy, let ticket = proxy.change?.ticket else { return true }
        guard proxy.has(.write, in: bucket) else { throw S3Error.accessDenied }
        if operation == .createBucket {
            if case .outside = ticket.lane { return true }
            self.proxy?.change?.noteCreationInLane()
        }

        let mark = try await self.mark(of: bucket, expectedIn: ticket.lane)
        if operation == .deleteBucket, bucket == nil, ticket.attempt > 1, case .inBucket = ticket.lane,
            self.mayManageBuckets
        {
            // The lane has gone with its bucket.
            try await self.answer(.noContent)
            return false
        }
        let request = Hash128(ofLines: ["\(proxy.digest.hash)", self.accessKeyID])
        if let recall = try self.proxy?.change?.begin(in: mark, owner: proxy.owner, request: request), let bucket {
            let reply = try await self.node.send(recall, to: bucket.group)
            try self.proxy?.change?.takeRecall(reply)
        }
        return true
    }

    /// A mount has tickets of its own, and retries by itself.
    func beginMountRequest() throws {
        guard self.proxy?.change?.mayHaveRunBefore != true else { throw S3Error(.unjudged) }
        self.proxy?.change = nil
        self.mayHaveChanged = true
    }

    /// It differs from the lane's only if this node is not merely behind.
    private func mark(of bucket: Bucket?, expectedIn lane: S3Lane) async throws -> BucketMark? {
        func mark(of bucket: Bucket?) async throws -> BucketMark? {
            guard let bucket else { return nil }
            return try await self.server.catalog?.mark(of: bucket)
        }
        let known = try await mark(of: bucket)
        guard case .inBucket(let expected, _) = lane, known != expected else { return known }
        let current = try await mark(of: self.server.buckets.current().named(self.request.bucket))
        guard current == known else { throw S3Error.behind }
        return known
    }

    /// If an earlier attempt has made the request's next change.
    var recalledStep: KeptStep? { self.proxy?.change?.recalledStep }

    /// Whatever a request changes in a bucket goes through here, apart from its handles.
    ///
    /// - Parameter source: the version that was read for the change, if the answer names it.
    func commit(_ command: FilesCommand, to group: GroupID, source: VersionID? = nil) async throws -> FilesReply {
        switch try self.proxy?.change?.step(command, source: source) {
        case nil: return try await self.send(command, to: group)
        case .known(let reply): return reply
        case .submit(let step):
            let reply = try await self.send(step, to: group)
            try self.proxy?.change?.take(reply)
            return reply
        }
    }

    private func send(_ command: FilesCommand, to group: GroupID) async throws -> FilesReply {
        let before = exchange(&self.mayHaveChanged, with: true)
        do {
            return try await self.server.chunks.send(command, to: group)
        } catch let failure as FilesFailure {
            switch failure {
            case .refused, .declined, .notDone: self.mayHaveChanged = before
            case .unknown, .unreadable: break
            }
            throw failure
        }
    }

    // MARK: Creating and dropping buckets

    /// - Returns: false, without any effect, if the request has no ticket.
    func createOnce(_ name: String) async throws -> Bool {
        guard let change = self.proxy?.change, case .outside(let firstGroup) = change.ticket.lane,
            let catalog = self.server.catalog
        else { return false }
        guard !change.ticket.finishesCreation else { throw S3Error(.unjudged) }
        do {
            try await catalog.create(name, firstGroup: firstGroup)
        } catch let refusal as SpaceRefusal where refusal.kind == .refused {
            let exists = try await self.server.buckets.current().named(name) != nil
            if exists, change.mayHaveRunBefore { return true }
            guard !exists, try await catalog.hasDroppedAny(from: firstGroup) else { throw refusal }
            throw S3Error(change.mayHaveRunBefore ? .unjudged : .stale)
        }
        return true
    }

    /// Gives a bucket that this request has created its ACL. With a ticket, that needs a lane in the bucket.
    func finishCreation() async throws {
        guard let acl = try await self.initialACL().setting else { return }
        if case .outside? = self.proxy?.change?.ticket.lane { throw S3Error.needsLaneInNewBucket }
        guard let made = try await self.bucket(self.request.bucket, of: try await self.node.currentSpaces()) else {
            throw S3Error.noSuchBucket
        }
        try await self.configure(.acl, acl, of: made)
    }

    var mayHaveCreatedBucket: Bool {
        guard let ticket = self.proxy?.change?.ticket, self.mayManageBuckets else { return false }
        if case .outside = ticket.lane { return ticket.attempt > 1 }
        return ticket.finishesCreation
    }

    /// - Returns: false, without any effect, if the request has no ticket.
    func dropOnce(_ bucket: Bucket) async throws -> Bool {
        guard self.proxy?.change != nil, let catalog = self.server.catalog else { return false }
        do {
            try await catalog.drop(bucket)
        } catch let refusal as SpaceRefusal where refusal.kind == .refused {
            // An earlier attempt may just have dropped it.
            guard try await self.server.buckets.current().named(bucket.name) == nil else { throw refusal }
        }
        return true
    }
}
