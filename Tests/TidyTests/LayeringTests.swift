import Foundation
import Testing

/// SwiftPM lets a target import any module that happens to be built, so the layering is checked here.
@Suite struct LayeringTests {
    private static let sources = URL(fileURLWithPath: #filePath + "/../../../Sources").standardized.path

    /// The pure targets, with what each may import besides the others. Glibc is for memory, arithmetic and error codes.
    private static let pure: [String: Set<String>] = [
        "Accounts": ["Digests"],
        "AdminAPI": ["FoundationEssentials"],
        "BackupFormat": ["COpenSSL", "Digests"],
        "ByteText": [],
        "Cache": ["CArithmetic", "CKintsugi", "CScripts", "Digests", "Glibc"],
        "Catalog": [],
        "Files": ["Glibc"],
        "Formats": ["CKintsugi"],
        "Linearizability": [],
        "NodeCore": [],
        "Sharding": [],
        "PageStore": ["Synchronization"],
        "Pages": ["CKintsugi", "Glibc", "Synchronization"],
        "PostgresFailover": [],
        "PostgresSimulation": [],
        "PostgresLanguage": ["CPgQuery", "Glibc"],
        "Replication": [],
        "SQLText": [],
    ]

    /// Empty for a module of another package.
    private static func imports(of target: String) throws -> Set<String> {
        let folder = "\(self.sources)/\(target)/"
        guard FileManager.default.fileExists(atPath: folder) else { return [] }
        let declaration = /(?:@\w+ )*(?:\w+ )?import (?:[a-z]+ )?(\w+)/
        var modules: Set<String> = []
        for file in try FileManager.default.subpathsOfDirectory(atPath: folder) where file.hasSuffix(".swift") {
            // `make lint` keeps imports at the top.
            let head = try String(contentsOfFile: folder + file, encoding: .utf8).prefix { $0 != "{" }
            for line in head.split(separator: "\n") {
                if let match = line.prefixMatch(of: declaration) { modules.insert(String(match.1)) }
            }
        }
        return modules
    }

    @Test(arguments: pure.keys.sorted())
    func aPureTargetImportsNothingThatDoesIO(target: String) throws {
        try #require(FileManager.default.fileExists(atPath: "\(Self.sources)/\(target)"))
        let allowed = Self.pure[target]!.union(Self.pure.keys).union(["DequeModule", "HeapModule"])
        #expect(try Self.imports(of: target).subtracting(allowed) == [])
    }

    @Test func theLibrariesNeedNoServiceAndOnlyOpenSSL() throws {
        var reached: Set<String> = []
        var pending = ["KintsugiTesting"]
        while let target = pending.popLast() {
            if reached.insert(target).inserted { pending += try Self.imports(of: target) }
        }
        #expect(reached.isSuperset(of: ["KintsugiNode", "Node", "COpenSSL"]))
        let services = ["Cache", "RedisServer", "Database", "PostgresServer", "Files", "Chunks", "S3Server"]
        #expect(reached.intersection(services + ["CScripts", "CSQLite", "CPgQuery", "CPCRE", "CUTF8Proc"]) == [])
    }
}
