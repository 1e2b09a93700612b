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

    /// Only for this thread's use of files.
    package func onThisThread<Value>(_ body: () throws -> Value) rethrows -> Value {
        let (group, user) = (Self.call("setfsgid", self.group), Self.call("setfsuid", self.user))
        defer { _ = (Self.call("setfsuid", user), Self.call("setfsgid", group)) }
        return try body()
    }

    /// Whether the folders above it let this user through.
    package func reaches(_ path: String) -> Bool {
        var status = stat()
        return self.onThisThread { stat(path, &status) == 0 }
    }

    /// For the whole process and its children.
    package func during<Value>(_ body: () throws -> Value) throws -> Value {
        defer { _ = (Self.call("setresuid", 0, 0, 0), setgid(0), setgroups(0, nil)) }
        try self.become(mayReturn: true)
        return try body()
    }

    package func become(mayReturn: Bool = false) throws(FileError) {
        guard self.name.map({ initgroups($0, self.group) }) ?? setgroups(0, nil) == 0, setgid(self.group) == 0,
            Self.call("setresuid", self.user, self.user, mayReturn ? 0 : self.user) == 0
        else { throw FileError(call: "setuid", path: self.name ?? "\(self.user)", code: errno) }
    }

    /// Swift's Glibc does not declare these functions.
    private static func call(_ name: String, _ first: UInt32, _ second: UInt32 = 0, _ third: UInt32 = 0) -> UInt32 {
        unsafeBitCast(dlsym(nil, name), to: (@convention(c) (UInt32, UInt32, UInt32) -> UInt32).self)(
            first, second, third)
    }
}
