import AdminAPI
import ArgumentParser
import Client
import Dispatch
import FoundationEssentials
import Glibc
import Journal
import LocalCluster
import Mount
import Platform
import Terminal

struct MountCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mount",
        abstract: "Mount a space of files as a directory.",
        discussion: """
            Shows the same files as the S3 bucket. Once a file is closed, the next open in any mount sees it.
              kintsugi space create photos --kind files --dir /tmp/k
              mkdir -p /tmp/photos
              kintsugi mount photos /tmp/photos --dir /tmp/k
              umount /tmp/photos

            On a machine without a node of its own, with a key of the space (`kintsugi files key create photos`):
              AWS_ACCESS_KEY_ID=$KEY AWS_SECRET_ACCESS_KEY=$SECRET \\
                kintsugi mount photos /mnt --endpoint http://node1:7301,http://node2:7301

            A snapshot (`kintsugi files snapshot photos monday`) is mounted as photos_monday, read-only.
            Non-root users need fuse3.
            """)

    @Argument(help: "The space, or SPACE_SNAPSHOT.") var space: String
    @Argument(help: "An empty directory.") var directory: String
    @OptionGroup var target: Target
    @Option(
        help: ArgumentHelp(
            "The nodes' S3 addresses, instead of --dir or --connect. Keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
            valueName: "url,…"))
    var endpoint: String?
    @Flag(help: "Mount read-only.") var readOnly = false
    @Flag(help: "Allow access by other users, subject to file permissions.") var allowOther = false
    @Flag(help: "Ask the cluster for each part of each path, so that no name is ever out of date. Slower.")
    var noNameCache = false
    @Flag(name: [.customShort("f"), .long], help: "Stay in the foreground, and log to standard error.") var foreground =
        false
    @Option(
        help: ArgumentHelp(
            "How long an operation waits for a reachable node before it fails.", valueName: "seconds")
    )
    var wait = 30.0
    @Option(help: ArgumentHelp("Where the background process writes its log.", valueName: "file")) var log: String?

    func validate() throws {
        guard self.wait > 0 else { throw ValidationError("--wait must be greater than 0.") }
    }

    func run() throws {
        let point: MountPoint
        do throws(MountFailure) { point = try MountPoint(self.directory) } catch {
            throw CommandFailure(code: 1, message: "\(error)")
        }
        if self.foreground { try self.serve(at: point) } else { try self.startInBackground(at: point) }
    }

    // MARK: In the background

    /// Returns once the space is there: whoever comes next can use it.
    private func startInBackground(at point: MountPoint) throws {
        let log = LocalCluster.absolute(self.log ?? "/tmp/kintsugi-mount-\(UInt64.random(in: 1 ... .max)).log")
        let size = LocalCluster.read(log)?.utf8.count ?? 0
        let process: Subprocess
        do {
            process = try .detached(CommandLine.arguments + ["--foreground"], program: "/proc/self/exe", log: log)
        } catch {
            throw CommandFailure(code: 1, message: "The process cannot be started: \(error.reason).")
        }
        while process.isRunning {
            if point.mounted != nil {
                print("\(self.space) is at \(point.path); `\(point.farewell)` unmounts it. Its log is \(log)")
                return
            }
            usleep(10_000)
        }
        let text = (LocalCluster.read(log) ?? "").utf8.dropFirst(size)
        if self.log == nil { unlink(log) }
        Self.tell(String(decoding: Array(text), as: UTF8.self))
        throw ExitCode(process.exitCode ?? 1)
    }

    // MARK: In the foreground

    private static func report(_ text: String) { Self.tell("\(Date.now.formatted(.iso8601)) mount: \(text)\n") }

    private static func tell(_ text: String) { _ = text.withCString { write(2, $0, strlen($0)) } }

    private func serve(at point: MountPoint) throws {
        var (options, view) = try self.access()
        options.patienceSeconds = self.wait
        options.staysWithBucket = true
        let store = NodeStore(options, report: Self.report)
        var shown = MountOptions(user: getuid(), group: getgid(), name: point.identity)
        shown.isReadOnly = self.readOnly || self.space.contains("_")
        shown.cachesNames = !self.noNameCache
        let device = DeviceSlot()
        let files = MountedSpace(
            store, shown,
            now: {
                var time = timespec()
                clock_gettime(CLOCK_REALTIME, &time)
                return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
            }, notify: { device.device?.notify($0) }, report: Self.report)
        do throws(PosixError) {
            if try !files.begin() { shown.isReadOnly = true }
        } catch {
            throw CommandFailure(
                code: error.code == EIO ? 75 : 1,
                message: error.code == ENODEV
                    ? "'\(self.space)' is not a space of files: `kintsugi space list` shows all. To create one: kintsugi space create NAME --kind files"
                    : "The space '\(self.space)' cannot be reached: see the error above.")
        }
        let isShared = self.allowOther
        let descriptor: Int32
        do throws(MountFailure) {
            descriptor = try point.mount(
                source: "kintsugi:\(self.space)", isReadOnly: shown.isReadOnly, isShared: isShared)
        } catch { throw CommandFailure(code: 1, message: "\(error)") }
        let served = FuseDevice(descriptor: descriptor)
        device.device = served
        if let view { Self.follow(view, store) }
        let sources = [SIGTERM, SIGINT, SIGHUP].map { number in
            // Not by a thread's mask: this is not the first thread, and that one would take the signal and end the process.
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler { Self.unmount(point, files) }
            source.resume()
            return source
        }
        defer { for source in sources { source.cancel() } }
        files.startUpkeep()
        served.run { files.answer($0) }
        files.end()
    }

    /// So long programs that still have files open may go on with them.
    private static let grace: UInt32 = 5

    /// Ends in order: nobody gets in any more, and what was written goes to the cluster.
    private static func unmount(_ point: MountPoint, _ files: MountedSpace) {
        do throws(MountFailure) { try point.unmount(isLazy: true) } catch { Self.report("\(error)") }
        sleep(Self.grace)
        files.end()
        Glibc.exit(0)
    }

    // MARK: Where the space is

    /// - Returns: also whom to ask for nodes that join later, where that is known.
    private func access() throws -> (NodeStoreOptions, ClusterView?) {
        let environment = ProcessInfo.processInfo.environment
        let named = self.target.dir == nil && self.target.connect == nil
        if let endpoint = self.endpoint ?? (named ? environment["AWS_ENDPOINT_URL"] : nil) {
            guard let key = environment["AWS_ACCESS_KEY_ID"], let secret = environment["AWS_SECRET_ACCESS_KEY"] else {
                throw CommandFailure.usage(
                    "Give the key with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: kintsugi files key create \(self.space)"
                )
            }
            let nodes = endpoint.split(separator: ",").compactMap { url -> HostPort? in
                let host = url.hasPrefix("http") ? url.drop { $0 != "/" }.drop { $0 == "/" } : url
                return HostPort(String(host.prefix { $0 != "/" }))
            }
            guard !nodes.isEmpty, nodes.count == endpoint.split(separator: ",").count else {
                throw CommandFailure.usage("--endpoint takes http://HOST:PORT, or several separated by commas.")
            }
            let tls = try self.target.trust.chosen()
            guard tls != nil || !endpoint.contains("https://") else {
                throw CommandFailure.usage("Specify the certificate authority of the nodes: --tls-ca FILE.")
            }
            let addresses = nodes.map { NodeStoreOptions.Address(host: $0.host, port: $0.port) }
            let options = NodeStoreOptions(
                space: self.space, nodes: addresses, accessKey: key, secretKey: secret, tls: tls)
            return (options, nil)
        }
        var view = try self.target.view()
        let key = try FilesCommand.rootKey(self.target)
        var nodes: [Int: NodeStoreOptions.Address] = [:]
        Self.look(at: &view, &nodes)
        guard !nodes.isEmpty else { throw view.silence }
        let options = NodeStoreOptions(
            space: self.space, nodes: Array(nodes.values), accessKey: key.access, secretKey: key.secret,
            tls: view.access.tls)
        return (options, view)
    }

    /// Where the cluster's nodes serve S3, by their numbers. One that is away may come back to where it was.
    private static func look(at view: inout ClusterView, _ nodes: inout [Int: NodeStoreOptions.Address]) {
        let answers = view.statuses().filter { $0.listeners != nil }
        guard !answers.isEmpty else { return }
        let named = Set(answers.flatMap { [$0.id] + ($0.peers ?? []).map(\.id) })
        nodes = nodes.filter { named.contains($0.key) }
        for status in answers {
            let address = view.addresses.first { $0.id == status.id }?.address
            guard let listener = status.listeners?["s3"].flatMap({ HostPort($0) }) else { continue }
            let isAnywhere = listener.host == "0.0.0.0" || listener.host == "[::]" || listener.host == "::"
            nodes[status.id] = .init(
                host: isAnywhere ? address?.host ?? listener.host : listener.host, port: listener.port)
        }
    }

    private static let secondsBetweenLooks: UInt32 = 10

    /// A mount lives for months, and sees all machines replaced.
    private static func follow(_ view: ClusterView, _ store: NodeStore) {
        JoinableThread().start(name: "mount nodes") {
            var view = view
            var nodes: [Int: NodeStoreOptions.Address] = [:]
            while true {
                Self.look(at: &view, &nodes)
                if !nodes.isEmpty { store.replaceNodes(Array(nodes.values)) }
                sleep(Self.secondsBetweenLooks)
            }
        }
    }
}

/// The file system is made before the device that it tells things.
private final class DeviceSlot: @unchecked Sendable {
    // @unchecked: written once, before the kernel's first request.
    var device: FuseDevice?
}
