import Foundation
import Testing

/// SwiftPM lets a target import any module that happens to be built, so the layering is checked here.
@Suite struct LayeringTests {
    private static let sources = URL(fileURLWithPath: #filePath + "/../../../Sources").standardized.path

    /// The pure targets, with what each may import besides the others. Glibc is for memory, arithmetic and error codes.
    private static let pure: [String: Set<String>] = [
        "Accounts": ["Digests"],
        "AdminAPI": ["FoundationEssentials"],
        "Archiving": [],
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
        "Pages": ["CKintsugi", "Glibc", "Locking", "Synchronization"],
        "PostgresAccess": [],
        "PostgresFailover": [],
        "PostgresMessages": [],
        "PostgresProxy": ["Digests", "Synchronization"],
        "PostgresSimulation": [],
        "PostgresLanguage": ["CPgQuery", "Glibc"],
        "ProxyRouting": [],
        "RedisProxy": ["Digests"],
        "Replication": [],
        "S3Proxy": ["Digests"],
        "SQLText": [],
    ]

    /// What each layer may import besides itself.
    private static let layers: [String: Set<String>] = [
        "Base": [],
        "Engine": ["Base"],
        "Redis": ["Base", "Engine"],
        "S3": ["Base", "Engine"],
        "SQL": ["Base", "Engine"],
        "SQL/Embedded": ["Base", "Engine", "SQL"],
        "SQL/Stock": ["Base", "Engine", "SQL"],
        "Library": ["Base", "Engine"],
        "Tools": ["Base", "Engine", "Redis", "S3", "SQL", "SQL/Embedded", "SQL/Stock"],
    ]

    private static let layerOfTarget: [String: String] = {
        var found: [String: String] = [:]
        for layer in layers.keys {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: "\(sources)/\(layer)")) ?? []
            for name in names where layers["\(layer)/\(name)"] == nil { found[name] = layer }
        }
        return found
    }()

    /// By their paths. Empty for a module of another package.
    private static func swiftFiles(of target: String) throws -> [String: String] {
        guard let layer = self.layerOfTarget[target] else { return [:] }
        let folder = "\(self.sources)/\(layer)/\(target)/"
        var files: [String: String] = [:]
        for file in try FileManager.default.subpathsOfDirectory(atPath: folder) where file.hasSuffix(".swift") {
            files[file] = try String(contentsOfFile: folder + file, encoding: .utf8)
        }
        return files
    }

    private static func imports(of target: String) throws -> Set<String> {
        let declaration = /(?:@\w+ )*(?:\w+ )?import (?:[a-z]+ )?(\w+)/
        var modules: Set<String> = []
        for text in try self.swiftFiles(of: target).values {
            // `make lint` keeps imports at the top.
            for line in text.prefix(while: { $0 != "{" }).split(separator: "\n") {
                if let match = line.prefixMatch(of: declaration) { modules.insert(String(match.1)) }
            }
        }
        return modules
    }

    @Test func everyFolderOfSourcesIsALayer() throws {
        let folders = try FileManager.default.contentsOfDirectory(atPath: Self.sources)
        #expect(Set(folders) == Set(Self.layers.keys.filter { !$0.contains("/") }))
    }

    @Test func aTargetImportsOnlyItsOwnLayerAndThoseBelow() throws {
        try #require(Self.layerOfTarget["Node"] == "Engine")
        for (target, layer) in Self.layerOfTarget {
            let imported = Set(try Self.imports(of: target).compactMap { Self.layerOfTarget[$0] })
            #expect(imported.subtracting(Self.layers[layer]! + [layer]) == [], "\(target)")
        }
    }

    @Test func theManifestDeclaresEveryImport() throws {
        let manifest = try String(contentsOfFile: Self.sources + "/../Package.swift", encoding: .utf8)
        var declared: [String: Set<String>] = [:]
        for match in manifest.matches(of: /(?:layer\(|executableTarget\(name:)\s*"(\w+)",[\s\w:]*\[([^\]]*)/) {
            declared[String(match.1)] = Set(match.2.split(separator: "\"").map(String.init))
        }
        for target in Self.layerOfTarget.keys {
            let own = try Self.imports(of: target).filter { Self.layerOfTarget[$0] != nil }
            #expect(own.subtracting(declared[target] ?? []) == [], "\(target)")
        }
    }

    /// They ask `KindRules` and `Feature`, so that the next kind or version is added in one place.
    @Test(arguments: ["Node", "NodeCore"])
    func theEngineNamesNoKindAndNoVersionNumber(target: String) throws {
        let kind = /(?:SpaceKind|[\s(\[])\.(?:cache|database|files|postgres)\b(?!\()/
        let version = /agreedVersion [<>=]+ \d/
        let files = try Self.swiftFiles(of: target)
        try #require(!files.isEmpty)
        for (file, text) in files {
            let suspects = text.components(separatedBy: "\n").filter { line in
                [".cache", ".database", ".files", ".postgres", "agreedVersion"].contains { line.contains($0) }
            }
            #expect(suspects.filter { $0.contains(kind) || $0.contains(version) } == [], "\(file)")
        }
    }

    @Test(arguments: pure.keys.sorted())
    func aPureTargetImportsNothingThatDoesIO(target: String) throws {
        try #require(Self.layerOfTarget[target] != nil)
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
