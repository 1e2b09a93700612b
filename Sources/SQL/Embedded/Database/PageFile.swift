import CSQLite
import Glibc
package import Pages

/// What one SQLite connection takes for its file: a table of pages, and on top of it what its open transaction has written.
///
/// Who owns the connection sets `pages` before a transaction begins and takes `written` when it has ended. SQLite locks
/// nothing, syncs nothing and has no journal file: a reader has its own table, the lane lets one writer on at a time, and
/// durability is the log's.
package final class PageFile {
    package private(set) var pages = PageTable()
    /// By the transaction that is open, or was just committed. What SQLite spills before its COMMIT stays here, too.
    package private(set) var written: [UInt32: Page] = [:]
    private var count: UInt32 = 0
    private var isWritable = false
    /// Pages that a transaction may write.
    static let maxWritten = 64 << 10
    /// SQLITE_IOERR_SHORT_READ: what is beyond the end reads as zeros.
    private static let shortRead = SQLITE_IOERR | (2 << 8)

    package typealias Source = (UInt32, PageTable) throws -> Page
    private let source: Source
    /// Pages that SQLite has by pointer: the cache may let go of them meanwhile.
    private var lent: [Page] = []
    /// Why SQLite was last told that a page cannot be read.
    private(set) var failure: DatabaseError?

    /// - Parameter source: gives a page of a table, and may wait for it.
    package init(source: @escaping Source = { try $1.page($0) }) { self.source = source }

    /// Between two transactions only: no statement of the connection is under way.
    package func show(_ pages: PageTable, isWritable: Bool) {
        self.pages = pages
        self.count = pages.count
        self.written = [:]
        self.isWritable = isWritable
    }

    /// As the connection sees it, what it has written included.
    private func page(_ number: UInt32) -> Page? {
        if let page = self.written[number] ?? self.pages.pageInMemory(number) { return page }
        do { return try self.source(number, self.pages) } catch {
            self.failure = error as? DatabaseError
            return nil
        }
    }

    /// SQLite's number for the schema, which grows with each change of it that is committed.
    var schema: Int32? {
        (self.written[1] ?? self.pages.first).map {
            Int32(bigEndian: $0.bytes.load(fromByteOffset: 40, as: Int32.self))
        }
    }

    /// Of the pages that are not free, before the transaction.
    var usedBytes: Int {
        let free = self.pages.first.map { UInt32(bigEndian: $0.bytes.load(fromByteOffset: 36, as: UInt32.self)) } ?? 0
        return (Int(self.pages.count) - Int(free)) * Page.size
    }

    fileprivate func read(_ out: UnsafeMutableRawPointer, count: Int, at offset: Int) -> Int32 {
        let number = UInt32(offset / Page.size) + 1
        let start = offset % Page.size
        guard start + count <= Page.size else { return SQLITE_IOERR }
        guard let page = self.page(number) else { return SQLITE_IOERR }
        withExtendedLifetime(page) { out.copyMemory(from: page.bytes + start, byteCount: count) }
        return number <= self.count ? SQLITE_OK : Self.shortRead
    }

    fileprivate func write(_ bytes: UnsafeRawPointer, count: Int, at offset: Int) -> Int32 {
        let number = UInt32(offset / Page.size) + 1
        let start = offset % Page.size
        guard self.isWritable else { return SQLITE_READONLY }
        guard start + count <= Page.size, number <= PageTable.maxCount else { return SQLITE_FULL }
        let page: Page
        if let present = self.written[number] {
            page = present
        } else {
            guard self.written.count < Self.maxWritten else { return SQLITE_FULL }
            guard let old = count == Page.size ? Page.zeros : self.page(number) else { return SQLITE_IOERR }
            page = Page(bytes: count == Page.size ? nil : old.bytes)
            self.written[number] = page
        }
        (page.bytes + start).copyMemory(from: bytes, byteCount: count)
        self.count = max(self.count, number)
        return SQLITE_OK
    }

    fileprivate func truncate(to size: Int) { self.count = UInt32(clamping: size / Page.size) }
    fileprivate var size: Int { Int(self.count) * Page.size }

    /// A reader gets committed pages by pointer: they never change. A writer's may.
    fileprivate func borrow(_ number: UInt32, _ out: UnsafeMutablePointer<UnsafeMutableRawPointer?>) -> Int32 {
        guard !self.isWritable, number <= self.count else { return SQLITE_OK }
        guard let page = self.page(number) else { return SQLITE_IOERR }
        self.lent.append(page)
        out.pointee = page.bytes
        return SQLITE_OK
    }

    fileprivate func takeBack(_ bytes: UnsafeMutableRawPointer?) {
        if let at = self.lent.lastIndex(where: { $0.bytes == bytes }) { self.lent.remove(at: at) }
    }
}

/// SQLite's file system that opens page files and nothing else: by a name that is good for one opening, so no statement of
/// a client can open anything.
enum PageFileSystem {
    static let name = "kintsugi"
    private static let waiting = Registry()

    private final class Registry: @unchecked Sendable {
        // @unchecked: all access is under the monitor's lock.
        private let monitor = Monitor()
        private var files: [String: PageFile] = [:]
        private var last: UInt64 = 0

        func add(_ file: PageFile) -> String {
            self.monitor.locked {
                self.last += 1
                let name = "pages-\(self.last)"
                self.files[name] = file
                return name
            }
        }

        func take(_ name: String) -> PageFile? { self.monitor.locked { self.files.removeValue(forKey: name) } }
    }

    /// SQLite's file structure, and after it a reference to ours.
    private struct File {
        var base: sqlite3_file
        var file: Unmanaged<PageFile>
    }

    /// - Returns: the name by which the file can be opened once.
    static func offer(_ file: PageFile) -> String {
        _ = self.isRegistered
        return self.waiting.add(file)
    }

    private static let isRegistered: Bool = {
        guard let system = sqlite3_vfs_find(nil) else { return false }
        let own = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        own.initialize(to: system.pointee)
        own.pointee.zName = UnsafePointer(strdup(Self.name))
        own.pointee.pNext = nil
        own.pointee.szOsFile = Int32(MemoryLayout<File>.size)
        own.pointee.xOpen = { _, name, file, flags, outFlags in
            guard let name, flags & SQLITE_OPEN_MAIN_DB != 0,
                let pages = PageFileSystem.waiting.take(String(cString: name)), let file
            else {
                file?.pointee.pMethods = nil
                return SQLITE_CANTOPEN
            }
            UnsafeMutableRawPointer(file).assumingMemoryBound(to: File.self).initialize(
                to: File(base: sqlite3_file(pMethods: PageFileSystem.methods), file: .passRetained(pages)))
            outFlags?.pointee = flags
            return SQLITE_OK
        }
        own.pointee.xAccess = { _, _, _, result in
            result?.pointee = 0
            return SQLITE_OK
        }
        own.pointee.xDelete = { _, _, _ in SQLITE_OK }
        own.pointee.xFullPathname = { _, name, capacity, out in
            guard let name, let out, strlen(name) < Int(capacity) else { return SQLITE_CANTOPEN }
            strcpy(out, name)
            return SQLITE_OK
        }
        return sqlite3_vfs_register(own, 0) == SQLITE_OK
    }()

    private static func file(_ file: UnsafeMutablePointer<sqlite3_file>?) -> PageFile {
        UnsafeMutableRawPointer(file!).assumingMemoryBound(to: File.self).pointee.file.takeUnretainedValue()
    }

    nonisolated(unsafe) private static let methods: UnsafePointer<sqlite3_io_methods> = {
        // Never changed after this.
        let methods = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
        methods.initialize(to: sqlite3_io_methods())
        methods.pointee.iVersion = 3
        methods.pointee.xClose = { file in
            UnsafeMutableRawPointer(file!).assumingMemoryBound(to: File.self).pointee.file.release()
            return SQLITE_OK
        }
        methods.pointee.xRead = { PageFileSystem.file($0).read($1!, count: Int($2), at: Int($3)) }
        methods.pointee.xWrite = { PageFileSystem.file($0).write($1!, count: Int($2), at: Int($3)) }
        methods.pointee.xTruncate = {
            PageFileSystem.file($0).truncate(to: Int($1))
            return SQLITE_OK
        }
        methods.pointee.xSync = { _, _ in SQLITE_OK }
        methods.pointee.xFileSize = {
            $1?.pointee = sqlite3_int64(PageFileSystem.file($0).size)
            return SQLITE_OK
        }
        methods.pointee.xLock = { _, _ in SQLITE_OK }
        methods.pointee.xUnlock = { _, _ in SQLITE_OK }
        methods.pointee.xCheckReservedLock = {
            $1?.pointee = 0
            return SQLITE_OK
        }
        methods.pointee.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
        methods.pointee.xSectorSize = { _ in Int32(Page.size) }
        methods.pointee.xDeviceCharacteristics = { _ in
            SQLITE_IOCAP_POWERSAFE_OVERWRITE | SQLITE_IOCAP_SAFE_APPEND
        }
        methods.pointee.xFetch = { file, offset, count, out in
            out!.pointee = nil
            guard Int(count) == Page.size, Int(offset) % Page.size == 0 else { return SQLITE_OK }
            return PageFileSystem.file(file).borrow(UInt32(Int(offset) / Page.size) + 1, out!)
        }
        methods.pointee.xUnfetch = { file, _, bytes in
            PageFileSystem.file(file).takeBack(bytes)
            return SQLITE_OK
        }
        return UnsafePointer(methods)
    }()
}
