import Accounts
import Authentication
import Cache
import Replication

extension RedisConnection {
    /// A step by which a restore gives the selected cache its contents. Its pieces hold commands that no user's rules have
    /// seen, so it needs an administrator, as the restore's other requests do.
    func install(_ arguments: RedisArguments) {
        if let user = self.state.user {
            guard self.permits(user, CommandTable.spec(.kintsugi), arguments) else { return }
            guard user.login.account.isAdministrator else { return self.fail("NOPERM only an administrator restores") }
        }
        guard !self.lacks(.installs) else { return self.fail(Self.needsUpgrade) }
        self.submit(CommandTable.spec(.install), arguments)
    }
}
