import ArgumentParser
import ByteText
import Client
import Dispatch
import Glibc
import Platform
import Proxy
import RedisProxy
import Terminal

struct ProxyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "proxy",
        abstract: "Serve Redis clients on this machine, and keep their connections open while nodes fail.",
        discussion: """
            Clients give the password of the file's user. SIGHUP reloads the file. With a command, the proxy takes a \
            free port, sets REDIS_URL, passes signals on, and exits with the command's code.
              kintsugi connect --proxy --output shop.conf \\
                --user shop --password-file shop.password
              kintsugi proxy shop.conf
              kintsugi proxy shop.conf -- gunicorn shop.wsgi
            """)

    @Argument(help: "What `kintsugi connect --proxy` has written.") var file: String
    @Argument(parsing: .postTerminator, help: "A program to run, and its arguments.") var command: [String] = []
    @Option(help: ArgumentHelp("Where Redis clients connect. Default: port 6379 on loopback.", valueName: "host:port"))
    var redisListen: String?
    @Option(help: ArgumentHelp("Where to serve /readyz and /metrics. Default: nowhere.", valueName: "host:port"))
    var httpListen: String?
    @Flag(help: "Let Redis clients connect from other machines. They send the password in plain text.")
    var allowRemote = false

    func validate() throws {
        for text in [self.redisListen, self.httpListen].compactMap({ $0 }) where HostPort(text) == nil {
            throw ValidationError("'\(text.escapedForTerminal())' is not HOST:PORT.")
        }
        if let address = self.redisListen.flatMap({ HostPort($0) }), !address.isLoopback, !self.allowRemote {
            throw ValidationError("\(address.text) is no loopback address. To listen there, add --allow-remote.")
        }
    }

    func run() throws {
        let access = try Self.access(by: self.file)
        let proxy = try RunningProxy(access, log: Self.log)
        let redis = try self.listenForRedis(proxy)
        if let address = self.httpListen.flatMap({ HostPort($0) }) {
            let bound = try Self.listen(at: address, by: proxy.listenForHTTP)
            Self.log("serving /readyz and /metrics at \(bound.text)")
        }
        let child = self.command.isEmpty ? nil : try self.startCommand(redis: redis, login: access.login)
        Self.raiseDescriptorLimit()
        let stop = Signal()
        let sources = self.handleSignals(for: proxy, child: child?.id, stop: stop)
        defer { for source in sources { source.cancel() } }
        Self.log("serving Redis clients at \(redis.text)")

        let status = child?.wait()
        if status == nil { stop.wait() }
        proxy.drain()
        if let status { throw ExitCode(child?.exitCode ?? 128 + status & 0x7f) }
    }

    @Sendable private static func log(_ line: String) { note("kintsugi proxy: \(line)") }

    private static func access(by path: String) throws(CommandFailure) -> ClusterAccess {
        do { return try ClusterAccess(fileAt: path) } catch {
            throw .configuration("The file \(path) cannot be used: \(error.reason).")
        }
    }

    // MARK: Listening

    private func listenForRedis(_ proxy: RunningProxy) throws -> HostPort {
        if let address = self.redisListen.flatMap({ HostPort($0) }) {
            return try Self.listen(at: address, by: proxy.listenForRedis)
        }
        let port = self.command.isEmpty ? 6379 : 0
        let first = try Self.listen(at: HostPort("127.0.0.1:\(port)")!, by: proxy.listenForRedis)
        // Not every machine has IPv6.
        if self.command.isEmpty, (try? proxy.listenForRedis(at: HostPort("[::1]:\(port)")!)) == nil {
            Self.log("cannot listen at [::1]:\(port), so clients have to use IPv4")
        }
        return first
    }

    private static func listen(at address: HostPort, by listen: (HostPort) throws -> Int) throws -> HostPort {
        var bound = address
        do { bound.port = try listen(address) } catch {
            throw CommandFailure(code: 69, message: "Cannot listen at \(address.text): \(error).")
        }
        return bound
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

    private func startCommand(redis: HostPort, login: ProxyLogin) throws -> Subprocess {
        let password = login.password.map { ":\(ConnectionStrings.urlEncoded($0))@" } ?? ""
        let inherited = Subprocess.environment.filter { !$0.hasPrefix("REDIS_URL=") }
        // A program inherits the signals that are ignored, and those that this thread blocks.
        signal(SIGPIPE) { _ in }
        var none = sigset_t()
        var blocked = sigset_t()
        pthread_sigmask(SIG_SETMASK, &none, &blocked)
        defer { pthread_sigmask(SIG_SETMASK, &blocked, nil) }
        do {
            return try Subprocess(self.command, environment: inherited + ["REDIS_URL=redis://\(password)\(redis.text)"])
        } catch {
            throw CommandFailure(code: 127, message: "Cannot run \(self.command[0]): \(error.reason).")
        }
    }

    private func handleSignals(for proxy: RunningProxy, child: Int32?, stop: Signal) -> [any DispatchSourceSignal] {
        let file = self.file
        let numbers = [SIGHUP, SIGINT, SIGTERM] + (child == nil ? [] : [SIGQUIT, SIGUSR1, SIGUSR2])
        return numbers.map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler {
                if number == SIGHUP { Self.reload(file, into: proxy) }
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

    private static func reload(_ file: String, into proxy: RunningProxy) {
        do {
            proxy.reload(try Self.access(by: file))
            Self.log("reloaded \(file)")
        } catch {
            Self.log("\(error.message) The former settings stay.")
        }
    }
}
