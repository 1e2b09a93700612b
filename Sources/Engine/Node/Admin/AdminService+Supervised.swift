import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

/// Requests about the spaces of a `SupervisingService`.
extension AdminService {
    /// Returns false if the request is about another kind of space, or the same for all kinds.
    func handleSupervised(_ request: SpaceRequest, _ completion: @escaping AdminCompletion) -> Bool {
        guard let supervisor = self.node.supervisor else { return false }
        func space(_ name: String) -> Space? { self.core.spaces.first { $0.name == name && $0.rules.isSupervised } }
        switch request {
        case .list, .find, .drop, .forceDrop, .swap, .convert, .protect, .skip, .retry: return false
        case .create(let name, let kind, let settings):
            guard let kind = kind.flatMap({ SpaceKind(name: $0.text) }), kind.rules.isSupervised else {
                return Self.refusePostgresOptions(settings, completion)
            }
            self.create(name, kind, settings, with: supervisor, completion)
        case .alter(let name, let settings):
            guard let space = space(name) else { return Self.refusePostgresOptions(settings, completion) }
            if let refusal = self.refusal(ofDiskQuota: settings, for: space.kind) ?? self.refusal(ofReads: settings) {
                completion(.failure(.refused(refusal)))
                return true
            }
            supervisor.configure(space.group.id, settings, isNew: false) { error in
                guard let error else { return self.finish(settings, of: space, completion) }
                completion(.failure(error))
            }
        case .copy(let name):
            guard let space = space(name) else { return false }
            completion(.success(.spaceCopy(supervisor.copy(of: space.group.id))))
        case .recover(let name, let compared):
            guard let space = space(name) else { return false }
            if let refusal = supervisor.refusal(toRecover: space.group.id, compared: compared) {
                completion(.failure(.refused(refusal)))
                return true
            }
            self.recover(space.group.id, with: supervisor, completion)
        case .upgrade(let name, let version, let isDryRun):
            guard let space = space(name) else { return false }
            supervisor.upgrade(space.group.id, to: version, isDryRun: isDryRun) { error in
                completion(error.map { .failure($0) } ?? .success(self.list([space])))
            }
        case .rebuild(let name, let node):
            guard let space = space(name) else { return false }
            supervisor.rebuild(space.group.id, on: node) { error in
                completion(error.map { .failure($0) } ?? .success(self.list([space])))
            }
        }
        return true
    }

    /// The catalog keeps the settings that the supervisor does not.
    private func finish(_ settings: SpaceSettings, of space: Space, _ completion: @escaping AdminCompletion) {
        func reply(_ outcome: Result<Space, SpaceRefusal>) {
            completion(outcome.map { self.list([$0]) }.mapError { AdminError($0) })
        }
        self.setDiskQuota(settings, of: space) { outcome in
            guard case .success = outcome, let space = self.core.space(of: space.group.id) else {
                return reply(outcome)
            }
            self.setReads(settings, of: space, reply)
        }
    }

    private func recover(
        _ group: GroupID, with supervisor: any SupervisingService, _ completion: @escaping AdminCompletion
    ) {
        let copy = supervisor.copy(of: group)
        // The supervisor refuses such a request, or the space has never served.
        guard copy.whole, !copy.leads, let last = self.core.book.supervision(of: group), let former = last.primary
        else {
            return supervisor.recover(group, completion)
        }
        let change = LegacyRecord.GroupChange(
            group: group, from: former, to: self.node.identity.node, term: last.term + 1)
        self.recordAcceptedLoss(change, completion) { supervisor.recover(group, completion) }
    }

    private static func refusePostgresOptions(_ settings: SpaceSettings, _ completion: AdminCompletion) -> Bool {
        guard settings.hasPostgresOptions else { return false }
        let options = "--set, --locale, --allow-roles, --logical-decoding and the options for extensions"
        completion(.failure(.refused("\(options) need a space of kind postgres")))
        return true
    }

    /// A space that cannot be set up is dropped again.
    private func create(
        _ name: String, _ kind: SpaceKind, _ settings: SpaceSettings, with supervisor: any SupervisingService,
        _ completion: @escaping AdminCompletion
    ) {
        if let refusal = supervisor.refusal(toCreate: settings.replaces ?? name, settings)
            ?? self.refusal(ofDiskQuota: settings, for: kind) ?? self.refusal(ofReads: settings)
        {
            return completion(.failure(.refused(refusal)))
        }
        var wish = self.node.wish(name, kind)
        wish.replaces = settings.replaces
        self.node.create(wish) { outcome in
            switch outcome {
            case .failure(let refusal): completion(.failure(AdminError(refusal)))
            case .success(let space):
                supervisor.configure(space.group.id, settings, isNew: true) { error in
                    guard let error else { return self.finish(settings, of: space, completion) }
                    guard error.kind == .refused, !self.core.table.hasDropped(space.group.id) else {
                        return completion(.failure(error))
                    }
                    self.node.change(.drop(name: name)) { _ in completion(.failure(error)) }
                }
            }
        }
    }
}
