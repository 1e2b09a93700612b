/// Lets nothing be written to a store, and nothing be found missing there, unless it is the one that is meant
/// (docs/decisions/0082-absence-proves-nothing.md).
///
/// The mount point of a share that is not mounted lists as an empty target, and takes writes. An object that is found needs no
/// check, because its seal vouches for it.
final class IdentifiedStore: ObjectStore {
    private let store: any ObjectStore
    private let isMounted: Bool
    private let confirm: () throws -> Void

    /// - Parameters:
    ///   - isMounted: another store can take its place between any two calls, so it is checked on both sides of a call.
    ///   - confirm: throws unless the store has the right identity.
    init(_ store: any ObjectStore, isMounted: Bool, confirm: @escaping () throws -> Void) {
        self.store = store
        self.isMounted = isMounted
        self.confirm = confirm
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        try self.writing { try self.store.put(bytes, as: name, in: folder) }
    }

    func put(_ objects: [(name: String, bytes: [UInt8])], in folder: Folder) throws {
        try self.writing { try self.store.put(objects, in: folder) }
    }

    func delete(_ name: String, in folder: Folder) throws {
        try self.writing { try self.store.delete(name, in: folder) }
    }

    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]? {
        let read = { try self.store.get(name, in: folder, range: range) }
        return try self.confirmingAbsence(in: read(), by: read) { $0 == nil }
    }

    func get(_ parts: [(name: String, range: Range<Int>)], in folder: Folder) throws -> [[UInt8]?] {
        let read = { try self.store.get(parts, in: folder) }
        return try self.confirmingAbsence(in: read(), by: read) { $0.contains(nil) }
    }

    func list(_ folder: Folder) throws -> [String: Int] { try self.list(folder, NameRange()) }

    func list(_ folder: Folder, _ range: NameRange) throws -> [String: Int] {
        try self.concluding { try self.store.list(folder, range) }
    }

    private func writing(_ write: () throws -> Void) throws {
        try self.confirm()
        try write()
        if self.isMounted { try self.confirm() }
    }

    /// A check that only followed the call would not do:
    ///
    /// 1. The bare mount point is listed. 2. The share is mounted. 3. The check finds its identity.
    private func concluding<Answer>(_ read: () throws -> Answer) throws -> Answer {
        if self.isMounted { try self.confirm() }
        let answer = try read()
        try self.confirm()
        return answer
    }

    private func confirmingAbsence<Answer>(
        in answer: Answer, by read: () throws -> Answer, lacksSomething: (Answer) -> Bool
    ) throws -> Answer {
        guard lacksSomething(answer) else { return answer }
        if self.isMounted { return try self.concluding(read) }
        try self.confirm()
        return answer
    }
}
