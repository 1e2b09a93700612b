import ArgumentParser
import ByteText
import Client
import Dispatch
import Glibc
import Platform
import Proxy
import Terminal

struct ProxyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "proxy",
        abstract:
            "Serve Redis, PostgreSQL and S3 clients on this machine, and keep their connections open while nodes fail.",
        discussion: """
            Clients give the password or the S3 key of the file's user. The proxy listens for each protocol for which \
            the file names a space. The file can have the addresses too, as in `redis-listen: off`. SIGHUP reloads the \
            rest of it. With a command, the proxy takes free ports, sets REDIS_URL, DATABASE_URL and the AWS variables, \
            passes signals on, and exits with the command's code.
              kintsugi connect --proxy --output shop.conf \\
                --user shop --password-file shop.password
              kintsugi proxy shop.conf
              kintsugi proxy shop.conf -- gunicorn shop.wsgi
            """)

    @Argument(help: "What `kintsugi connect --proxy` has written.") var file: String
    @Argument(parsing: .postTerminator, help: "A program to run, and its arguments.") var command: [String] = []
    @Option(help: ArgumentHelp("Where Redis clients connect. Default: port 6379 on loopback.", valueName: "host:port"))
    var redisListen: String?
    @Option(help: ArgumentHelp("Where SQL clients connect. Default: port 5432 on loopback.", valueName: "host:port"))
    var postgresListen: String?
    @Option(
        name: .customLong("s3-listen"),
        help: ArgumentHelp("Where S3 clients connect. Default: port 9000 on loopback.", valueName: "host:port"))
    var s3Listen: String?
    @Option(help: ArgumentHelp("Where to serve /readyz and /metrics. Default: nowhere.", valueName: "host:port"))
    var httpListen: String?
    @Option(
        help: ArgumentHelp(
            "Where to remember the cluster's nodes and authority. Default: FILE.state, in $STATE_DIRECTORY if that is set.",
            valueName: "file"))
    var state: String?
    @Flag(help: "Let clients connect from other machines. Their connections are not encrypted.")
    var allowRemote = false

    func validate() throws {
        let flags = ProxyService.allCases.map(self.flag(for:)) + [self.httpListen]
        for text in flags.compactMap({ $0 }) where ListenSetting(text) == nil {
            throw ValidationError("'\(text.escapedForTerminal())' is neither HOST:PORT nor `off`.")
        }
    }

    func run() throws {
        let access = try Self.access(by: self.file, state: self.state)
        let proxy = try RunningProxy(access, log: Self.log)
        let listeners = try self.listen(proxy, as: access.file)
        guard !listeners.isEmpty else { throw CommandFailure.configuration("All of the proxy's listeners are off.") }
        if let address = try self.listenForHTTP(proxy, as: access.file) {
            Self.log("serving /readyz and /metrics at \(address.text)")
        }
        let child = self.command.isEmpty ? nil : try self.startCommand(access.file, at: listeners)
        Self.raiseDescriptorLimit()
        let stop = Signal()
        let sources = self.handleSignals(for: proxy, child: child?.id, stop: stop)
        defer { for source in sources { source.cancel() } }
        for listener in listeners { Self.log("serving \(listener.service.title) clients at \(listener.address.text)") }

        let status = child?.wait()
        if status == nil { stop.wait() }
        proxy.drain()
        if let status { throw ExitCode(child?.exitCode ?? 128 + status & 0x7f) }
    }

    @Sendable static func log(_ line: String) { note("kintsugi proxy: \(line)") }

    private static func access(by path: String, state: String?) throws(CommandFailure) -> ClusterAccess {
        do { return try ClusterAccess(fileAt: path, statePath: state ?? Self.usualStatePath(for: path)) } catch {
            throw .configuration("The file \(path) cannot be used: \(error.reason).")
        }
    }

    /// systemd names a directory for a service's state, because the service may not write beside its file.
    private static func usualStatePath(for file: String) -> String {
        guard let directory = getenv("STATE_DIRECTORY").map({ String(cString: $0) }) else { return file + ".state" }
        return "\(directory)/\(file.cut(atLast: "/")?.after ?? file).state"
    }

    /// After the command has started, which is to keep its own limit.
    private static func raiseDescriptorLimit() {
        var limit = rlimit()
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard getrlimit(resource, &limit) == 0 else { return }
        limit.rlim_cur = limit.rlim_max
        setrlimit(resource, &limit)
    }

    // MARK: The command, and signals

    private func startCommand(_ file: ProxyFile, at listeners: [Listener]) throws -> Subprocess {
        let environment = Self.environment(inheriting: Subprocess.environment, file, at: listeners)
        // A program inherits the signals that are ignored, and those that this thread blocks.
        signal(SIGPIPE) { _ in }
        var none = sigset_t()
        var blocked = sigset_t()
        pthread_sigmask(SIG_SETMASK, &none, &blocked)
        defer { pthread_sigmask(SIG_SETMASK, &blocked, nil) }
        do {
            return try Subprocess(self.command, environment: environment)
        } catch {
            throw CommandFailure(code: 127, message: "Cannot run \(self.command[0]): \(error.reason).")
        }
    }

    private func handleSignals(for proxy: RunningProxy, child: Int32?, stop: Signal) -> [any DispatchSourceSignal] {
        let file = self.file
        let state = self.state
        let numbers = [SIGHUP, SIGINT, SIGTERM] + (child == nil ? [] : [SIGQUIT, SIGUSR1, SIGUSR2])
        return numbers.map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler {
                if number == SIGHUP { Self.reload(file, state: state, into: proxy) }
                if let child {
                    Self.pass(number, to: child)
                } else if number != SIGHUP {
                    stop.raise()
                }
            }
            source.resume()
            return source
        }
    }

    /// A terminal sends its interrupt to the command itself, which might take a second one for an order to hurry.
    private static func pass(_ number: Int32, to child: Int32) {
        if number == SIGINT, tcgetpgrp(STDIN_FILENO) == getpgrp() { return }
        kill(child, number)
    }

    private static func reload(_ file: String, state: String?, into proxy: RunningProxy) {
        do {
            proxy.reload(try Self.access(by: file, state: state))
            Self.log("reloaded \(file)")
        } catch {
            Self.log("\(error.message) The former settings stay.")
        }
    }
}
