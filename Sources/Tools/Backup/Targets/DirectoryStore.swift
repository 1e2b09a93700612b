import BackupFormat
import Glibc
import Platform

/// Backups in a directory, readable by their owner only. Root writes as the user whose backups are there.
final class DirectoryStore: ObjectStore {
    private let root: String
    private var prepared: Set<Folder> = []
    private lazy var owner: Owner? = {
        let backups = "\(self.root)/\(Folder.backups.rawValue)"
        // NFS may keep root out.
        let isClosed = access(self.root, X_OK) != 0
        return Owner(of: isClosed ? self.root + "/" : backups).flatMap { $0.reaches(self.root) ? $0 : nil }
    }()

    init(_ root: String) { self.root = root }

    private func path(_ folder: Folder, _ name: String = "") -> String { "\(self.root)/\(folder.rawValue)/\(name)" }

    private func asOwner<Value>(_ body: () throws -> Value) rethrows -> Value {
        guard let owner else { return try body() }
        return try owner.onThisThread(body)
    }

    /// Root comes first, since earlier releases have left files of root's among the owner's.
    private func reading<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as FileError where error.code == EACCES {
            return try self.asOwner(body)
        }
    }

    /// The directory above is never made: it may be on a file system that is not mounted.
    private func prepare(_ folder: Folder) throws {
        guard !self.prepared.contains(folder) else { return }
        if access(self.root, F_OK) != 0 {
            try Files.makeDirectory(self.root)
            try Files.syncDirectory(self.root + "/..")
        }
        let folders: Set<Folder> = [.backups, .packs, folder]
        for folder in folders { try Files.makeDirectory(self.path(folder)) }
        try Files.syncDirectory(self.root)
        self.prepared.formUnion(folders)
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        try self.asOwner { try self.write(bytes, as: name, in: folder) }
    }

    private func write(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        try self.prepare(folder)
        // An empty file is whole at once.
        let temporary = bytes.isEmpty ? self.path(folder, name) : self.temporary(for: name, in: folder)
        let file = try Files.open(temporary, O_WRONLY | O_CREAT | O_EXCL)
        defer { close(file) }
        do {
            try Files.write(file, bytes, at: 0, path: temporary)
            try Files.sync(file, path: temporary)
            try Files.rename(temporary, self.path(folder, name), directory: self.path(folder))
        } catch {
            unlink(temporary)
            throw error
        }
    }

    /// Among the packs, a sweep finds what a crash leaves of a backup. An archive's objects are named after the time instead.
    private func temporary(for name: String, in folder: Folder) -> String {
        let isOfBackup = folder == .packs || folder == .backups && name.first?.isNumber == true
        return self.path(
            .packs,
            isOfBackup ? name + ".part" : Repository.nameOfPart(at: secondsSince1970(), nonce: .random(in: 0 ... .max)))
    }

    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]? {
        let path = self.path(folder, name)
        do {
            let file = try self.reading { try Files.open(path, O_RDONLY) }
            defer { close(file) }
            return try Files.read(file, at: range.lowerBound, count: min(range.count, Files.size(file)), path: path)
        } catch let error as FileError where error.code == ENOENT { return nil }
    }

    func list(_ folder: Folder) throws -> [String: Int] { try self.list(folder, NameRange()) }

    func list(_ folder: Folder, _ range: NameRange) throws -> [String: Int] {
        try self.reading { try self.sizes(in: self.path(folder), range) }
    }

    private func sizes(in path: String, _ range: NameRange) throws -> [String: Int] {
        guard let directory = opendir(path) else {
            guard errno == ENOENT else { throw FileError(call: "opendir", path: path, code: errno) }
            return [:]
        }
        defer { closedir(directory) }
        var names: [String] = []
        while let name = try Self.nextName(in: directory, at: path) {
            if name != ".", name != "..", range.contains(name) { names.append(name) }
            if names.count / 2 > range.limit { names = range.first(of: names) }
        }
        var sizes: [String: Int] = [:]
        for name in range.first(of: names) {
            var status = stat()
            sizes[name] = stat(path + name, &status) == 0 ? Int(status.st_size) : 0
        }
        return sizes
    }

    private static func nextName(in directory: OpaquePointer, at path: String) throws -> String? {
        errno = 0
        guard let entry = readdir(directory) else {
            guard errno == 0 else { throw FileError(call: "readdir", path: path, code: errno) }
            return nil
        }
        return withUnsafePointer(to: &entry.pointee.d_name) {
            $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
        }
    }

    func delete(_ name: String, in folder: Folder) throws {
        let path = self.path(folder, name)
        let code = self.asOwner { unlink(path) == 0 ? 0 : errno }
        guard code == 0 || code == ENOENT else {
            let error = FileError(call: "unlink", path: path, code: code)
            if error.code == EPERM || error.code == EACCES { throw DeletionRefused("\(error)") }
            throw error
        }
        // After a power cut, a manifest must not return without its packs.
        if folder == .backups { try self.asOwner { try Files.syncDirectory(self.path(folder)) } }
    }
}
