import AdminAPI
import Catalog
import NodeCore
import Replication

extension AdminService {
    /// - Parameter word: the mode to set, if any.
    func balance(_ word: String?, _ completion: @escaping AdminCompletion) {
        let mode = BalanceMode.allCases.first { "\($0)" == word }
        guard word == nil || mode != nil else {
            return completion(.failure(.refused("the mode is on, leaders or off")))
        }
        guard self.core.table.supports(.balancing) else {
            return completion(.failure(.refused("balancing needs all nodes to be upgraded: see `kintsugi node list`")))
        }
        self.withAgreedAccounts(completion) { _ in
            guard let mode else { return completion(.success(.balance(self.balanceStatus))) }
            self.node.write(CatalogCommand.layout(.setMode(mode)).encoded(), to: .system) { answer in
                guard case .reply = answer else {
                    return completion(.failure(.timedOut("the outcome is unknown: check `kintsugi cluster balance`")))
                }
                completion(.success(.balance(self.balanceStatus)))
            }
        }
    }

    private var balanceStatus: BalanceStatus {
        let pending = self.core.control.balancer.pendingBalance
        func names(_ groups: [GroupID]) -> [String] { groups.map { self.node.name(of: $0) } }
        var status = BalanceStatus(
            mode: "\(self.core.table.layout.mode)", settled: pending.isSettled, copies: names(pending.copies),
            leaders: names(pending.leaders), held: names(pending.held))
        status.leaderless = names(pending.leaderless)
        status.without_room = pending.withoutRoom.map {
            BalanceStatus.Move(space: self.node.name(of: $0.group), node: $0.to.number)
        }
        return status
    }
}
