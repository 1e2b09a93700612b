import Accounts
import AdminAPI
import ByteText
import Client
import LocalCluster
import Proxy
import RedisProxy
import Terminal

extension ConnectCommand {
    /// - Parameter isUser: the view has the login of the user that `--user` names.
    func writeProxyFile(to path: String, nodes: [HostPort], view: inout ClusterView, isUser: Bool) throws {
        let access = view.access
        let isAdministrator = self.target.user ?? Account.defaultName == Account.defaultName
        guard isUser || isAdministrator else {
            throw CommandFailure(
                code: 1, message: "The cluster cannot tell a user's password. Give it with --password-file.")
        }
        guard !nodes.isEmpty else { throw CommandFailure(code: 69, message: "No node has a Redis address.") }
        let authority = try access.tls.map { tls in
            guard let text = LocalCluster.read(tls.authority) else {
                throw CommandFailure.configuration("The certificate authority \(tls.authority) cannot be read.")
            }
            return text
        }
        var file = ProxyFile(
            nodes: nodes, login: ProxyLogin(user: isAdministrator ? nil : access.user, password: access.password),
            authority: authority, checksHosts: access.tls?.checksHost ?? true)
        file.spaces = try self.defaultSpaces(among: Self.survey(of: view).spaces)
        // A node that serves no files has no key to give.
        if let key = try? decoded(FilesEnvironment.self, view.askOne(.files(.environment)).text) {
            file.accessKey = key.access_key
            file.secretKey = key.secret_key
            file.region = key.region
        }
        do { try file.write(to: path) } catch {
            throw CommandFailure(code: 1, message: "Cannot write \(path): \(error.reason).")
        }
        if isAdministrator, access.password != nil {
            note("It has the administrator's password. Give an application its own user: `kintsugi user add`.")
        }
        for service in ProxyService.allCases {
            if let space = file.spaces[service] { print("The default \(service.spaceNoun) is \(space).") }
        }
        print("Wrote \(path). On the application's machine, run: kintsugi proxy \(path.shellQuoted)")
    }

    private static func survey(of view: ClusterView) throws -> NodeSurvey {
        let words = ProxyRequest.survey.words.map { String(decoding: $0, as: UTF8.self) }
        let replies = view.answering.lazy.map { ClusterView.send(words, to: $0.address, as: view.access) }
        for reply in replies {
            if let survey = reply?.decoded(NodeSurvey.self) { return survey }
        }
        throw CommandFailure(
            code: 69, message: "No node accepts a proxy. It needs all nodes upgraded to 0.10.0 or later.")
    }

    /// For each protocol it is the space that the command names, or else `default`, the one with the user's name, or the first.
    ///
    /// - Parameter spaces: those in which the user has a right.
    private func defaultSpaces(among spaces: [NodeSurvey.Space]) throws -> [ProxyService: String] {
        guard self.name.isEmpty || spaces.contains(where: { $0.name == self.name }) else {
            throw CommandFailure(code: 1, message: "\(self.user) has a right in no space '\(self.name)'.")
        }
        var chosen: [ProxyService: String] = [:]
        for service in ProxyService.allCases {
            let names = spaces.filter { service.kinds.contains(KindName($0.kind)) }.map(\.name)
            chosen[service] = [self.name, "default", self.user].first(where: names.contains) ?? names.min()
        }
        return chosen
    }
}

extension ProxyService {
    fileprivate var kinds: [KindName] {
        switch self {
        case .redis: [.cache]
        case .postgres: [.database, .postgres]
        case .s3: [.files]
        }
    }
}
