import Accounts
import ByteText
import Client
import LocalCluster
import Proxy
import RedisProxy
import Terminal

extension ConnectCommand {
    /// - Parameter isUser: `access` is the login of the user that `--user` names.
    func writeProxyFile(to path: String, nodes: [HostPort], access: Access, isUser: Bool) throws {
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
        let file = ProxyFile(
            nodes: nodes, login: ProxyLogin(user: isAdministrator ? nil : access.user, password: access.password),
            authority: authority, checksHosts: access.tls?.checksHost ?? true)
        do { try file.write(to: path) } catch {
            throw CommandFailure(code: 1, message: "Cannot write \(path): \(error.reason).")
        }
        if isAdministrator, access.password != nil {
            note("It has the administrator's password. Give an application its own user: `kintsugi user add`.")
        }
        print("Wrote \(path). On the application's machine, run: kintsugi proxy \(path.shellQuoted)")
    }
}
