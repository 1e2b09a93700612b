import AdminAPI
import ArgumentParser
import Backup
import BackupFormat
import ByteText
import Client
import FoundationEssentials
import Glibc
import Platform
import Terminal

/// A subcommand of `kintsugi backup`, whose errors become sentences.
protocol BackupSubcommand: ParsableCommand {
    func perform() throws
}

extension BackupSubcommand {
    func run() throws {
        do { try self.perform() } catch {
            if error is CommandFailure || error is ExitCode { throw error }
            throw CommandFailure(code: 1, message: "backup \(Self._commandName): \(error).")
        }
    }
}

struct BackupLocation: ParsableArguments {
    @Argument(help: ArgumentHelp("A directory, or s3://bucket/prefix.", valueName: "target")) var location: String
    @Option(help: ArgumentHelp("A file that holds the backups' encryption key.", valueName: "file")) var keyFile:
        String?

    func target() throws -> BackupTarget { try Self.target(self.location, keyFile: self.keyFile) }

    static func target(_ given: String, keyFile: String?) throws -> BackupTarget {
        let isS3 = given.hasPrefix("s3://")
        guard (1...1000).contains(given.utf8.count), !given.hasControlCharacters, isS3 || !given.contains("://")
        else { throw CommandFailure.usage("The target is a directory or s3://bucket/prefix, in up to 1,000 bytes.") }
        let key = try keyFile.map(Self.key)
        let location = isS3 ? given : KeptSettings.anchored(given)
        do { return try BackupTarget(location, key: key, environment: ProcessInfo.processInfo.environment) } catch {
            throw CommandFailure.configuration("The target cannot be used: \(error).")
        }
    }

    func existingRepository() throws -> Repository { try self.target().existingRepository() }

    /// The file may be a pipe, as in `--key-file <(pass show backups)`.
    private static func key(in path: String) throws -> String {
        guard let file = fopen(path, "r") else {
            throw CommandFailure.configuration(
                "The key file \(path) cannot be read: \(String(cString: strerror(errno))).")
        }
        defer { fclose(file) }
        let bytes = [UInt8](unsafeUninitializedCapacity: Seal.maxKeyFileBytes + 1) {
            $1 = fread($0.baseAddress, 1, $0.count, file)
        }
        do { return try Seal.key(inFile: bytes) } catch { throw CommandFailure.configuration("\(path): \(error).") }
    }
}

extension BackupTarget {
    /// A mistyped directory must not look like an empty target.
    func existingRepository() throws -> Repository {
        let repository = try self.open()
        // The listing comes first, because it has a time limit.
        guard try !repository.backups().isEmpty || !self.isDirectory || access(self.location, F_OK) == 0 else {
            throw BackupError("\(self.location): \(String(cString: strerror(errno)))")
        }
        return repository
    }
}

struct BackupSpaces: ParsableArguments {
    @Option(help: ArgumentHelp("Save only this space. May be repeated.", valueName: "name")) var space: [String] = []
    @Option(help: ArgumentHelp("Leave out this space. May be repeated.", valueName: "name")) var exclude: [String] = []

    var selection: SpaceSelection { SpaceSelection(only: self.space, excluded: self.exclude) }

    /// Whether it leaves out only what the schedule does. Without a schedule, exclusions define the regular backup.
    func covers(_ schedule: BackupStatus.Schedule?) -> Bool {
        guard self.space.isEmpty else { return false }
        guard let schedule else { return true }
        let (only, excluded) = (schedule.spaces ?? [], schedule.exclude ?? [])
        return self.exclude.allSatisfy { excluded.contains($0) || !only.isEmpty && !only.contains($0) }
    }
}

struct BackupPeriods: ParsableArguments {
    @Option(help: ArgumentHelp("Also keep the last backup of this many days.", valueName: "count"))
    var keepDaily: Int?
    @Option(help: ArgumentHelp("Also keep the last backup of this many weeks.", valueName: "count"))
    var keepWeekly: Int?
    @Option(help: ArgumentHelp("Also keep the last backup of this many months.", valueName: "count"))
    var keepMonthly: Int?

    var isEmpty: Bool { self.keepDaily == nil && self.keepWeekly == nil && self.keepMonthly == nil }

    /// Checks these counts, and that of `--keep`.
    func check(keep: Int?) throws {
        let counts = [
            ("keep", keep), ("keep-daily", self.keepDaily), ("keep-weekly", self.keepWeekly),
            ("keep-monthly", self.keepMonthly),
        ]
        for case (let flag, let count?) in counts where !(1...10_000).contains(count) {
            throw CommandFailure.usage("--\(flag) is 1 to 10000.")
        }
    }
}

struct BackupRate: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Read at most this much per second, to spare the clients. 0 is unlimited.", valueName: "size"))
    var maxRate = "32mb"

    func bytes() throws -> Int {
        guard let bytes = Quantity.bytes(self.maxRate), bytes == 0 || bytes >= 256 << 10 else {
            throw CommandFailure.usage("--max-rate is a size of at least 256kb, or 0.")
        }
        return bytes
    }
}

extension Target {
    /// For a command that needs no cluster. Nil unless there is one, and it answers.
    var ownHistory: HistoryName? { try? self.backupClient().history() }

    /// Fails at once, in the usual words, if no node answers or the login is refused.
    func backupClient() throws -> ClusterClient {
        var view = try self.view()
        _ = try view.askOne(.space(.list))
        return try ClusterClient(view)
    }
}

/// Shows a backup's progress: on one line of a terminal, and elsewhere every 10 s.
func withBackupProgress<Value>(_ body: (@escaping BackupProgress) throws -> Value) rethrows -> Value {
    var (line, current, total, logged) = (Progress(""), "", 0, monotonicNow())
    defer { line.end() }
    return try body { activity, bytes in
        if activity != current {
            line = Progress("done, \(activity.escapedForTerminal())")
            current = activity
            total = 0
        }
        total += bytes
        line.show(total)
        guard monotonicNow() - logged > 10_000_000_000, isatty(2) != 1 else { return }
        logged = monotonicNow()
        note("\(activity): \(size(total))")
    }
}
