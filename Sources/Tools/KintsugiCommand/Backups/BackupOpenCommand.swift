import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import Glibc
import PointInTime
import PostgresAccess
import Terminal

extension BackupCommand {
    struct Open: BackupSubcommand {
        static let configuration = CommandConfiguration(
            abstract: "Serve a moment of a continuous archive on this machine, until Ctrl-C. Needs no cluster.",
            discussion: """
                Copy back one table, key or file with the usual clients, or rehearse a recovery. It listens on loopback \
                only, and changes neither the cluster nor the archive. Writes to it are thrown away at the end.
                  kintsugi backup open /backups --space shop --at '10m ago' --key-file key
                """)

        @OptionGroup var location: BackupLocation
        @Option(help: ArgumentHelp("Only this space. May be repeated.", valueName: "name")) var space: [String] = []
        @OptionGroup var moment: ArchiveMoment
        @Option(help: "Use the archive of this backup, and no later base.") var id: String?
        @Option(help: "For Redis; PostgreSQL's is 200 higher, and S3's 300. Default: any free ones.") var port: Int?
        @OptionGroup var scratch: ScratchOption
        @OptionGroup var target: Target

        private struct Opened: Encodable {
            struct Space: Encodable {
                var name: String
                var kind: KindName
                var time: String
                var url: String
            }

            var spaces: [Space]
            var dir: String
            var password: String
            var access_key: String
            var secret_key: String
        }

        func validate() throws {
            guard self.port.map((1...65_000).contains) ?? true else { throw ValidationError("--port is 1 to 65000.") }
        }

        func perform() throws {
            let origin = try self.location.target()
            let repository = try origin.existingRepository()
            let plan = try self.moment.plan(of: self.space, id: self.id, for: self.target.ownHistory, in: repository)
            let node = try origin.whileReading(plan.backups) {
                try withInterruptibleProgress {
                    try TemporaryNode(
                        plan, for: .reading, from: repository, in: Scratch(in: self.scratch.scratch),
                        port: self.port ?? 0, progress: $0)
                }
            }
            for warning in node.caveats() + node.past.warnings { note("Warning: \(warning).") }
            let opened = try Self.describe(node)
            print(self.target.json ? encoded(opened) : Self.text(opened))
            fflush(nil)
            while !Interruption.hasCome {
                try node.checkIsRunning()
                usleep(100_000)
            }
        }

        private static func describe(_ node: TemporaryNode) throws -> Opened {
            let key = try node.connect().ask(.files(.environment), for: FilesEnvironment.self)
            let spaces = node.past.ends.compactMap { end in
                node.definitions.first { $0.name == end.name }.map {
                    Opened.Space(
                        name: end.name, kind: $0.kind, time: SpaceMoment(end).time, url: Self.url(of: $0, at: node))
                }
            }
            return Opened(
                spaces: spaces, dir: node.directory, password: node.password, access_key: key.access_key,
                secret_key: key.secret_key)
        }

        private static func url(of space: SpaceDefinition, at node: TemporaryNode) -> String {
            switch space.kind {
            case .cache:
                "redis://default:\(node.password)@\(node.addresses["redis"] ?? "")/\(space.settings.number ?? 0)"
            case .files: "http://\(node.addresses["s3"] ?? "")"
            // The common owner could not read the tables of users that have roles of their own.
            case .postgres:
                "postgresql://\(Role.operators):\(node.password)@\(node.addresses["postgres"] ?? "")/\(space.name)"
                    + "?options=-crole%3D\(Role.operators)"
            default: "postgresql://default:\(node.password)@\(node.addresses["postgres"] ?? "")/\(space.name)"
            }
        }

        private static func text(_ opened: Opened) -> String {
            let spaces = opened.spaces.map { space in
                let command =
                    switch space.kind {
                    case .cache: "redis-cli -u \(space.url)"
                    case .files:
                        "AWS_ACCESS_KEY_ID=\(opened.access_key) AWS_SECRET_ACCESS_KEY=\(opened.secret_key) "
                            + "aws --endpoint-url \(space.url) s3 ls s3://\(space.name)"
                    default: "psql '\(space.url)'"
                    }
                return "\(space.name), as of \(space.time):\n  \(command)"
            }
            return (spaces + ["Ctrl-C ends it, and deletes the copy."]).joined(separator: "\n")
        }
    }
}
