import CKintsugi
import Glibc

/// The user as whom root works in a folder. What it writes there is then that user's, and a symbolic link leads nowhere that
/// the user could not go.
package struct Owner: Sendable {
    package let user: UInt32
    private let group: gid_t
    private let name: String?

    /// Of the first of these that exists. Nil unless this process is root's, and that file is another user's.
    package init?(of paths: String...) {
        var status = stat()
        guard geteuid() == 0, paths.contains(where: { lstat($0, &status) == 0 }), status.st_uid != 0 else { return nil }
        let account = getpwuid(status.st_uid)?.pointee
        self.user = status.st_uid
        self.group = account?.pw_gid ?? status.st_gid
        self.name = account.map { String(cString: $0.pw_name) }
    }

    /// A user and a group of this number, which need no account.
    package init(withoutGroups number: UInt32) {
        self.user = number
        self.group = number
        self.name = nil
    }

    /// Only for this thread's use of files.
    package func onThisThread<Value>(_ body: () throws -> Value) rethrows -> Value {
        let (group, user) = (kintsugi_setfsgid(self.group), kintsugi_setfsuid(self.user))
        defer { _ = (kintsugi_setfsuid(user), kintsugi_setfsgid(group)) }
        return try body()
    }

    /// Whether the folders above it let this user through.
    package func reaches(_ path: String) -> Bool {
        var status = stat()
        return self.onThisThread { stat(path, &status) == 0 }
    }

    /// For the whole process and its children.
    package func during<Value>(_ body: () throws -> Value) throws -> Value {
        defer { _ = (kintsugi_setresuid(0, 0, 0), setgid(0), setgroups(0, nil)) }
        try self.become(mayReturn: true)
        return try body()
    }

    package func become(mayReturn: Bool = false) throws(FileError) {
        guard self.name.map({ initgroups($0, self.group) }) ?? setgroups(0, nil) == 0, setgid(self.group) == 0,
            kintsugi_setresuid(self.user, self.user, mayReturn ? 0 : self.user) == 0
        else { throw FileError(call: "setuid", path: self.name ?? "\(self.user)", code: errno) }
    }
}
