import Accounts
import AdminAPI
import ArgumentParser
import ByteText
import Client
import Terminal

struct ConnectCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "connect",
        abstract: "Print an application's connection strings for a space: a Redis URL, a libpq URL or AWS variables.",
        discussion: """
            They have the cluster's floating address, or else every node's, and say what survives a node's failure. \
            --user names the application's \
            user. The cluster cannot tell its password, so ${PASSWORD} and ${SECRET_KEY} stand for its secrets, unless \
            --password-file has that password.
              kintsugi connect orders --user shop
              eval "$(kintsugi connect orders --user shop --password-file shop.password)"
              kintsugi connect --haproxy > haproxy.cfg
              kintsugi connect --proxy --output shop.conf \\
                --user shop --password-file shop.password
            """)

    @Argument(help: "The space's name. With --proxy, it becomes the default of its protocol.") var name = ""
    @Flag(help: "Print a whole configuration for HAProxy instead, which serves all spaces.") var haproxy = false
    @Flag(help: "Write a file for `kintsugi proxy` instead, with the nodes, their authority and the user's login.")
    var proxy = false
    @Option(help: ArgumentHelp("Where --proxy writes its file.", valueName: "file")) var output: String?
    @Option(
        help: ArgumentHelp(
            "Where the application has the certificate authority. Default: that of --tls-ca, or ca.pem.",
            valueName: "file"))
    var caFile: String?
    @OptionGroup var target: Target

    private struct Output: Encodable {
        var space: String
        var kind: KindName
        var user: String
        var variables: [String: String]
    }

    var user: String { self.target.user ?? Account.defaultName }

    func validate() throws {
        guard self.proxy == (self.output != nil) else { throw ValidationError("--proxy and --output go together.") }
        if self.proxy { return try self.validateProxy() }
        if self.name.isEmpty, !self.haproxy { throw ValidationError("Name a space, or give --haproxy.") }
        if self.haproxy, self.target.json { throw ValidationError("--haproxy prints no JSON.") }
    }

    private func validateProxy() throws {
        guard !self.haproxy, !self.target.json, self.caFile == nil else {
            throw ValidationError("--proxy takes no --haproxy, --ca-file or --json.")
        }
        guard self.target.trust.certificate == nil else {
            throw ValidationError("The proxy cannot show a client certificate.")
        }
    }

    func run() throws {
        var (view, isUser) = try self.logIn()
        let nodes = try decoded(NodeList.self, view.askOne(.node(.list)).text).nodes
        let addresses = ClientAddresses(nodes: nodes, statuses: view.statuses())
        if let output {
            let redis = addresses.all(for: "redis")
            return try self.writeProxyFile(to: output, nodes: redis, view: &view, isUser: isUser)
        }
        let authority = view.access.tls.map { _ in self.caFile ?? self.target.trust.authority ?? "ca.pem" }
        if self.haproxy {
            return print(addresses.haproxyConfiguration(authority: authority.map(KeptSettings.anchored)))
        }
        let spaces = try decoded(SpaceList.self, view.askOne(.space(.list)).text).spaces
        guard let space = spaces.first(where: { $0.name == self.name }) else {
            throw CommandFailure(code: 1, message: "There is no space '\(self.name)': see `kintsugi space list`.")
        }
        let account = try isUser ? nil : self.account(in: &view)
        let known = isUser ? view.access.password.map(ConnectionStrings.urlEncoded) : nil
        let needsPassword = view.access.password != nil || account != nil
        var strings = ConnectionStrings(
            user: self.user, password: known ?? (needsPassword ? ConnectionStrings.passwordVariable : nil),
            authority: authority, floating: Self.floatingAddress(of: addresses))
        if let number = space.number {
            let sentinels = addresses.all(for: "sentinel")
            strings.addCache(
                number: number, at: addresses.all(for: "redis"), sentinels: sentinels,
                service: sentinels.lazy.compactMap { Self.serviceName(at: $0, view.access) }.first)
        } else if space.kind == .files {
            var key = try decoded(FilesEnvironment.self, view.askOne(.files(.environment)).text)
            if let account {
                key.access_key = account.access_keys.last ?? ""
                key.secret_key = ConnectionStrings.secretKeyVariable
            }
            strings.addBucket(space.name, at: addresses.all(for: "s3"), key: key)
        } else {
            strings.addDatabase(space.name, at: addresses.all(for: "postgres"))
        }
        self.show(strings, of: space)
    }

    /// As the user if the password is that user's, and otherwise as the administrator.
    private func logIn() throws -> (view: ClusterView, isUser: Bool) {
        var administrator = self.target
        administrator.user = nil
        let view = try administrator.view()
        guard self.target.passwordFile != nil else { return (view, false) }
        guard self.user != Account.defaultName else { return (view, true) }
        var own = try self.target.view()
        return (try? own.askOne(.space(.list))) == nil ? (view, false) : (own, true)
    }

    /// Nil for the user `default`.
    private func account(in view: inout ClusterView) throws -> UserInfo? {
        guard self.user != Account.defaultName else {
            note(
                "These are the administrator's. Give an application its own user: `kintsugi user add`, then --user NAME."
            )
            return nil
        }
        let users = try decoded(UserList.self, view.askOne(.user(.list)).text).users
        guard let account = users.first(where: { $0.user == self.user }) else {
            throw CommandFailure(
                code: 1,
                message:
                    "There is no user '\(self.user)'. Add it: kintsugi user add \(self.user.shellQuoted) --space \(self.name) --can write"
            )
        }
        if account.rights[self.name] == nil, account.rights["*"] == nil {
            note(
                "Warning: \(self.user) has no right in \(self.name). Give one: kintsugi user grant \(self.user.shellQuoted) --space \(self.name) --can write"
            )
        }
        return account
    }

    private static func floatingAddress(of addresses: ClientAddresses) -> String? {
        guard let host = addresses.statuses.compactMap(\.floating_address).first,
            let port = addresses.all(for: "redis").first?.port
        else { return nil }
        if (try? ClientSocket(host: host, port: port, timeoutMilliseconds: 2000)) == nil {
            note("Warning: no node answers at the floating address \(host). See: journalctl --unit kintsugi-address")
        }
        return host
    }

    private static func serviceName(at sentinel: HostPort, _ access: Access) -> String? {
        let client = try? RedisClient(
            host: sentinel.host, port: sentinel.port, tls: access.tls, timeoutMilliseconds: 1000)
        guard case .array(let masters)? = try? client?.command("SENTINEL", "MASTERS"),
            case .array(let fields)? = masters.first
        else { return nil }
        return fields.drop { $0.text != "name" }.dropFirst().first?.text
    }

    private func show(_ strings: ConnectionStrings, of space: SpaceInfo) {
        guard !self.target.json else {
            let variables = Dictionary(uniqueKeysWithValues: strings.variables.map { ($0.name, $0.value) })
            return print(encoded(Output(space: space.name, kind: space.kind, user: self.user, variables: variables)))
        }
        let script = strings.script
        if script.contains(ConnectionStrings.passwordVariable) {
            print("# First set PASSWORD to the password of \(self.user.escapedForTerminal()), encoded for a URL.")
        } else if script.contains(ConnectionStrings.secretKeyVariable) {
            print("# First set SECRET_KEY to the S3 secret key of \(self.user.escapedForTerminal()).")
        }
        if let file = strings.authority, self.target.trust.authority == nil {
            print(
                "# The application needs the output of `kintsugi ca` in \(file.escapedForTerminal()); --ca-file names another path."
            )
            if space.number != nil {
                print("# redis-cli also needs --cacert \(file.shellQuoted.escapedForTerminal()).")
            }
        }
        print(script)
    }
}
