import AdminAPI
import ArgumentParser
import ByteText
import Client
import LocalCluster
import Terminal

struct UserCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Manage the users of Redis, PostgreSQL, S3, mounts and the console.",
        discussion: """
            A change is in force at every node when its command returns. A user who loses a right or a password is \
            disconnected.
              kintsugi user add shop --space orders --can write --dir /tmp/k
              kintsugi user grant shop --space orders --can read --dir /tmp/k
              kintsugi user passwd shop --keep-old --dir /tmp/k
              kintsugi user remove shop --dir /tmp/k
            """,
        subcommands: [Add.self, List.self, Grant.self, Passwd.self, Remove.self])

    struct Rights: ParsableArguments {
        @Option(help: ArgumentHelp("A space, or '*' for all spaces. May be repeated.", valueName: "name"))
        var space: [String] = []
        @Option(
            help: ArgumentHelp(
                "connect, read, write, admin or none. connect gives only what SQL grants in a space of kind postgres. The right admin in '*' makes an administrator.",
                valueName: "right"))
        var can: String

        func validate() throws {
            guard !self.space.isEmpty else {
                throw ValidationError("Name a space with --space, or all with --space '*'.")
            }
            guard ["connect", "read", "write", "admin", "none"].contains(self.can) else {
                throw ValidationError("--can is connect, read, write, admin or none.")
            }
        }

        /// A right belongs to a name, so it may be given before its space exists.
        func warnOfMissingSpaces(in target: Target) {
            guard self.can != "none", let list = try? decoded(SpaceList.self, target.ask(.space(.list)).text) else {
                return
            }
            let names = list.spaces.map(\.name)
            for name in self.space where name != "*" && !names.contains(name) {
                let guess = Spelling.nearest(to: name, among: names, within: 2).map { " Did you mean '\($0)'?" } ?? ""
                note(
                    "Warning: there is no space '\(name)'.\(guess) The right applies once you run: kintsugi space create \(name.shellQuoted)"
                )
            }
        }
    }

    struct NewPassword: ParsableArguments {
        @Option(
            help: ArgumentHelp("A file that holds the password to set, instead of a random one.", valueName: "file"))
        var newPasswordFile: String?

        func read() throws(CommandFailure) -> String? {
            guard let path = self.newPasswordFile else { return nil }
            guard let password = LocalCluster.read(path).flatMap(Access.password(inFile:)) else {
                throw .configuration("The password file \(path) is empty, or cannot be read.")
            }
            return password
        }
    }

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a user, and show its password and S3 key.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var rights: Rights
        @OptionGroup var password: NewPassword
        @OptionGroup var target: Target

        func run() throws {
            let request = UserRequest.add(
                name: self.name, spaces: self.rights.space, can: self.rights.can, password: try self.password.read())
            try self.target.show(.user(request), UserCommand.secrets)
            self.rights.warnOfMissingSpaces(in: self.target)
            if try self.target.view().access.password == nil {
                note("The nodes have no password, so any local client is an administrator. Set one with password-file.")
            }
        }
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the users and their rights.")
        @OptionGroup var target: Target

        func run() throws { try self.target.show(.user(.list), UserCommand.table) }
    }

    struct Grant: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grant", abstract: "Set, lower or remove a user's right in spaces.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var rights: Rights
        @OptionGroup var target: Target

        func run() throws {
            let request = UserRequest.grant(name: self.name, spaces: self.rights.space, can: self.rights.can)
            let formerCache = self.onlyCache()
            try self.target.show(.user(request), UserCommand.table)
            self.rights.warnOfMissingSpaces(in: self.target)
            if let formerCache { self.warnIfDatabase0Left(formerCache) }
        }

        /// The caches that the user may read. Nil if the cluster does not tell.
        private func readableCaches() -> [String]? {
            guard let users = try? decoded(UserList.self, self.target.ask(.user(.list)).text).users,
                let spaces = try? decoded(SpaceList.self, self.target.ask(.space(.list)).text).spaces,
                let rights = users.first(where: { $0.user == self.name })?.rights
            else { return nil }
            func mayRead(_ space: String) -> Bool { ["read", "write", "admin"].contains(rights[space] ?? "") }
            return spaces.filter { $0.kind == .cache && (mayRead($0.name) || mayRead("*")) }.map(\.name)
        }

        /// The cache other than `default` that database 0 stands for, for this user.
        private func onlyCache() -> String? {
            guard let caches = self.readableCaches(), caches.count == 1, caches != ["default"] else { return nil }
            return caches[0]
        }

        private func warnIfDatabase0Left(_ cache: String) {
            guard let caches = self.readableCaches(), caches.contains(cache), caches.count > 1 else { return }
            note(
                """
                Warning: for \(self.name), Redis database 0 was the cache '\(cache)', and is now 'default'. Take this \
                right back, or give its clients the URL that this prints: \
                kintsugi connect \(cache.shellQuoted) --user \(self.name.shellQuoted)
                """)
        }
    }

    struct Passwd: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "passwd", abstract: "Give a user a new password and a new S3 key.")
        @Argument(help: "The user's name.") var name: String
        @Flag(help: "Keep the old password and key valid until --drop-old.") var keepOld = false
        @Flag(help: "Revoke the older of two passwords, and set no new one.") var dropOld = false
        @OptionGroup var password: NewPassword
        @OptionGroup var target: Target

        func validate() throws {
            guard !self.dropOld || !self.keepOld && self.password.newPasswordFile == nil else {
                throw ValidationError(
                    "--drop-old sets no password, so it takes neither --keep-old nor --new-password-file.")
            }
        }

        func run() throws {
            if self.dropOld { return try self.target.show(.user(.dropOldPassword(name: self.name)), UserCommand.table) }
            let request = UserRequest.setPassword(
                name: self.name, password: try self.password.read(), keepsOld: self.keepOld)
            try self.target.show(.user(request), UserCommand.secrets)
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a user, and end its connections.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup var target: Target

        func run() throws {
            try self.target.show(.user(.remove(names: [self.name], skipsUnknown: false))) { (_: UserList) in
                "\(self.name) is removed"
            }
        }
    }

    private static func secrets(_ secrets: UserSecrets) -> String {
        let password = secrets.password.map { "password   \($0)\n" } ?? ""
        return
            "user       \(secrets.user)\n\(password)access key \(secrets.access_key)\nsecret key \(secrets.secret_key)"
    }

    private static func table(_ list: UserList) -> String {
        let rows = list.users.map { user in
            let rights = user.rights.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(separator: ", ")
            return (user.user + " ").padded(to: 20) + "\(user.passwords)".padded(to: 11) + rights
                + (user.enabled ? "" : " (disabled)")
        }
        return (["user                passwords  rights"] + rows).joined(separator: "\n")
    }
}
