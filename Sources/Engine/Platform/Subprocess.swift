import CKintsugi
import Glibc

/// A started program. Releasing this object neither ends it nor waits for it.
package final class Subprocess {
    /// What it shares with this process.
    package enum Tie: Sendable {
        /// As a shell's command. It is looked up in `PATH`.
        case attached
        /// In a process group of its own, which the terminal's interrupt does not reach.
        case ownGroup
        /// In a session of its own, with no descriptors but those given.
        case detached
        /// Detached, in `/`, with no signal blocked or ignored, and as this user if the caller is root. It gets SIGQUIT when
        /// the calling thread ends. If it cannot be run, it exits with 127.
        case dependent(user: UInt32, group: UInt32)
    }

    package static var environment: [String] {
        sequence(first: environ) { $0 + 1 }.prefix { $0.pointee != nil }.map { String(cString: $0.pointee!) }
    }

    package let id: Int32
    private var status: Int32?

    /// - Parameters:
    ///   - program: by default the first word.
    ///   - descriptors: become its 0, 1, 2 and so on. For nil it inherits ours.
    package init(
        _ words: [String], program: String? = nil, environment: [String]? = nil, descriptors: [Int32?] = [],
        tie: Tie = .attached
    ) throws(FileError) {
        let (program, count) = (program ?? words[0], Int32(descriptors.count))
        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        let variables: [UnsafeMutablePointer<CChar>?] = (environment ?? []).map { strdup($0) } + [nil]
        let copies: [Int32?] = descriptors.map { $0.map { fcntl($0, F_DUPFD_CLOEXEC, count) } }
        defer {
            for text in arguments + variables { free(text) }
            for case let copy? in copies { close(copy) }
        }
        guard !copies.contains(-1) else { throw FileError(call: "start", path: program, code: errno) }
        let (kind, user, group): (kintsugi_tie, UInt32, UInt32) =
            switch tie {
            case .attached: (KINTSUGI_ATTACHED, 0, 0)
            case .ownGroup: (KINTSUGI_OWN_GROUP, 0, 0)
            case .detached: (KINTSUGI_DETACHED, 0, 0)
            case .dependent(let user, let group): (KINTSUGI_DEPENDENT, user, group)
            }
        func spawn(_ variables: UnsafePointer<UnsafeMutablePointer<CChar>?>) -> Int32 {
            kintsugi_spawn(program, arguments, variables, copies.map { $0 ?? -1 }, count, kind, user, group)
        }
        self.id = environment == nil ? spawn(environ) : spawn(variables)
        guard self.id > 0 else { throw FileError(call: "start", path: program, code: -self.id) }
    }

    /// Without input. Its output and errors are appended to the log.
    package static func detached(_ words: [String], program: String? = nil, log: String) throws(FileError) -> Subprocess
    {
        let input = try Files.open("/dev/null", O_RDONLY)
        defer { close(input) }
        let output = try Files.open(log, O_WRONLY | O_CREAT | O_APPEND)
        defer { close(output) }
        return try Subprocess(words, program: program, descriptors: [input, output, output], tie: .detached)
    }

    package var isRunning: Bool {
        var status: Int32 = -1
        if self.status == nil, waitpid(self.id, &status, WNOHANG) != 0 { self.status = status }
        return self.status == nil
    }

    /// Nil unless it was seen to end by itself.
    package var exitCode: Int32? { self.status.flatMap { $0 & 0x7f == 0 ? $0 >> 8 : nil } }

    /// Returns the status as `waitpid` gives it: 0 for success.
    @discardableResult package func wait() -> Int32 {
        var status = self.status ?? -1
        while self.status == nil, waitpid(self.id, &status, 0) < 0, errno == EINTR {}
        self.status = status
        return status
    }
}
