import BackupFormat

final class Store: ObjectStore {
    private var objects: [Folder: [String: [UInt8]]] = [:]
    private var owners: [String: HistoryName] = [:]
    var user: HistoryName?
    /// The objects that a history has changed, and another had stored.
    private(set) var trespasses: [String] = []

    private func set(_ name: String, in folder: Folder, to bytes: [UInt8]?) {
        if self.owners[name] == nil { self.owners[name] = self.user }
        // Packs are shared, and go with the last backup that uses them.
        if folder != .packs, self.owners[name] != self.user { self.trespasses.append(name) }
        self.objects[folder, default: [:]][name] = bytes
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) { self.set(name, in: folder, to: bytes) }
    func delete(_ name: String, in folder: Folder) { self.set(name, in: folder, to: nil) }
    func list(_ folder: Folder) -> [String: Int] { self.objects[folder]?.mapValues(\.count) ?? [:] }

    func get(_ name: String, in folder: Folder, range: Range<Int>) -> [UInt8]? {
        self.objects[folder]?[name].map { Array($0.dropFirst(range.lowerBound).prefix(range.count)) }
    }
}
