// swift-tools-version: 6.2
import Foundation
import PackageDescription

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
]

let collections: [Target.Dependency] = [
    .product(name: "DequeModule", package: "swift-collections")
]
let nio: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
]
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let lifecycle: Target.Dependency = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")

/// A layer of the system. Layers point downwards only; docs/internals/architecture.md draws them.
func layer(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: settings)
}

func tests(of name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .testTarget(
        name: name + "Tests", dependencies: [.byName(name: name)] + dependencies, swiftSettings: settings)
}

let package = Package(
    name: "kintsugi",
    products: [
        .executable(name: "kintsugi", targets: ["kintsugi"]),
        .library(name: "KintsugiNode", targets: ["KintsugiNode"]),
        .library(name: "KintsugiTesting", targets: ["KintsugiTesting"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
    ],
    targets: [
        // Pure: no clock, socket, file, thread, task, logger or random source of their own.
        .target(name: "CKintsugi", exclude: ["commands.txt"]),
        .target(name: "CArithmetic"),
        // Lua 5.1: liblua5.1-0-dev and lua-cjson-dev.
        .target(name: "CScripts", dependencies: ["CArithmetic"]),
        layer("ByteText", []),
        layer("Replication", collections),
        layer("Formats", ["ByteText", "Replication", "CKintsugi"]),
        layer(
            "Cache",
            [
                "Replication", "CArithmetic", "CKintsugi", "CScripts", "Digests",
                .product(name: "HeapModule", package: "swift-collections"),
            ]
                + collections),
        layer("Accounts", ["Digests"]),
        layer("Catalog", ["Accounts", "Replication"]),
        layer("Files", ["Replication", "Formats"]),
        layer("PageStore", ["Replication", "Formats"]),
        layer("NodeCore", ["Replication", "Formats", "Catalog", "PageStore"] + collections),
        // Divides a client's commands among the shards of a cache, and joins their replies.
        layer("Sharding", ["Cache", "Catalog", "NodeCore", "Replication"] + collections),
        layer("Pages", ["Replication", "Formats", "PageStore", "CKintsugi"]),
        .systemLibrary(name: "CPgQuery", providers: [.apt(["libpg-query-dev", "libprotobuf-c-dev"])]),
        .systemLibrary(name: "CPCRE", providers: [.apt(["libpcre2-dev"])]),
        .systemLibrary(name: "CUTF8Proc", providers: [.apt(["libutf8proc-dev"])]),
        layer("SQLText", []),
        layer("PostgresLanguage", ["CPgQuery", "SQLText"]),
        layer("AdminAPI", []),
        layer("BackupFormat", ["AdminAPI", "ByteText", "COpenSSL", "Catalog", "Digests", "Formats"]),
        layer("PostgresFailover", ["AdminAPI", "ByteText", "Formats", "Replication"]),
        layer("PostgresSimulation", ["PostgresFailover", "Replication"]),
        layer("Linearizability", ["Replication"]),
        layer(
            "Simulation",
            [
                "Sharding", "NodeCore", "Formats", "Replication", "Cache", "Catalog", "Linearizability", "PageStore",
                "Pages",
                "Database", "Files",
            ]
                + collections),

        // Shells: I/O.
        .systemLibrary(name: "COpenSSL", providers: [.apt(["libssl-dev"])]),
        layer("Digests", ["COpenSSL"]),
        layer("TLS", ["COpenSSL"]),
        layer("Listening", ["TLS"] + nio),
        layer("Platform", ["CKintsugi", "Replication"]),
        layer("Authentication", ["Accounts", "Platform"]),
        layer("Telemetry", ["AdminAPI", "Platform"]),
        layer("Client", ["AdminAPI", "ByteText", "Digests", "Platform", "TLS"]),
        layer("Journal", ["Formats", "PageStore", "Platform", "Replication", "CKintsugi"]),
        layer(
            "Transport",
            [
                "Formats", "Listening", "Platform", "Replication", "CKintsugi", "Digests", logging,
            ] + nio),
        layer(
            "Node",
            [
                "Accounts", "AdminAPI", "Authentication", "ByteText", "CKintsugi", "Catalog", "Digests", "Formats",
                "Journal", "Listening", "NodeCore",
                "PageStore", "Platform", "Replication", "Telemetry", "TLS", "Transport", logging,
            ] + nio),

        // Services, which plug into the node.
        layer(
            "RedisServer",
            [
                "Accounts", "Authentication",
                "AdminAPI", "Cache", "CKintsugi", "Catalog", "Sharding", "Digests", "Formats", "Journal", "Listening",
                "Node", "NodeCore",
                "Platform",
                "Replication", "Telemetry", "TLS", logging,
            ] + nio + collections),
        layer(
            "Chunks",
            ["Files", "Journal", "Formats", "Listening", "Platform", "Replication", "CKintsugi", "Digests", logging]
                + nio),
        layer(
            "S3Server",
            [
                "Accounts", "Authentication",
                "ByteText", "Chunks", "Files", "Digests", "Formats", "Journal", "Listening", "Node", "Replication",
                "AdminAPI", "Platform", "Telemetry", "TLS", logging,
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ] + nio),
        .systemLibrary(name: "CSQLite", providers: [.apt(["libsqlite3-dev"])]),
        layer("Database", ["CSQLite", "CKintsugi", "Pages", "Formats", "Replication", "SQLText"]),
        .target(name: "CSpawn"),
        layer(
            "StockPostgres",
            [
                "AdminAPI", "ByteText", "CSpawn", "Catalog", "Database", "Digests", "Formats", "Journal", "Listening",
                "Node",
                "NodeCore", "Platform", "PostgresFailover", "PostgresServer", "Replication", "SQLText", "Telemetry",
                "TLS",
                logging,
            ] + nio),
        layer(
            "PostgresServer",
            [
                "Accounts", "Authentication",
                "CKintsugi", "CPCRE", "NodeCore", "CUTF8Proc", "Database", "Journal", "Pages", "PostgresLanguage",
                "Replication",
                "AdminAPI", "Digests", "Formats", "Node", "Platform", "SQLText", "Telemetry", "TLS", logging,
            ] + nio),

        // The command line and the library.
        layer("Terminal", ["ByteText"]),
        layer(
            "LocalCluster",
            ["ByteText", "CKintsugi", "Catalog", "Client", "Formats", "Platform", "Replication", "Terminal", "TLS"]),
        .target(name: "ConsoleAssets", exclude: ["web"]),
        layer(
            "Console",
            [
                "Accounts", "Authentication",
                "AdminAPI", "ByteText", "Client", "ConsoleAssets", "Digests", "Listening", "Platform", "Telemetry",
                "Terminal", "TLS", logging,
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ] + nio),
        .target(name: "CFuse"),
        layer("Mount", ["Files", "Replication", "CFuse", "Client", "Digests", "Platform"]),
        layer(
            "Backup",
            [
                "AdminAPI", "BackupFormat", "ByteText", "Cache", "Catalog", "Client", "Digests", "Files", "Mount",
                "Platform",
                "Replication", "Telemetry", "Terminal", "TLS", logging,
            ]),
        layer("Bench", ["CKintsugi", "Platform", "TLS", .product(name: "Histogram", package: "hdrhistogram-swift")]),
        layer(
            "Drill",
            [
                "AdminAPI", "Bench", "ByteText", "CKintsugi", "Client", "Console", "Formats", "Journal", "LocalCluster",
                "Platform", "Replication", "Terminal", "Transport",
            ] + nio + collections),
        layer(
            "KintsugiCommand",
            [
                "AdminAPI", "Bench", "ByteText", "CKintsugi", "Cache", "Catalog", "Client", "Console", "Database",
                "Backup", "BackupFormat", "Digests", "Drill",
                "Formats", "Journal", "Listening", "LocalCluster", "Mount", "Node", "Platform", "PostgresServer",
                "RedisServer", "Replication", "S3Server", "Simulation", "Telemetry", "Terminal", "TLS", logging,
                "PostgresSimulation", "StockPostgres",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ]),
        .executableTarget(name: "kintsugi", dependencies: ["KintsugiCommand"], swiftSettings: settings),
        layer(
            "KintsugiNode",
            ["ByteText", "Formats", "Journal", "Node", "NodeCore", "Platform", "Replication", lifecycle, logging]),
        layer("KintsugiTesting", ["Formats", "KintsugiNode", "NodeCore", "PageStore", "Replication"] + collections),
        // A package of its own, which `make example` builds. Here it only has to keep compiling.
        .executableTarget(name: "SchedulerExample", dependencies: ["KintsugiNode"], path: "Examples/Scheduler/Sources"),
        .executableTarget(name: "Counter", dependencies: ["KintsugiNode"], path: "Examples/Counter"),

        .target(name: "Eventually", path: "Tests/Eventually", swiftSettings: settings),
        .target(name: "Fuzzing", dependencies: ["Replication"], path: "Tests/Fuzzing", swiftSettings: settings),
        tests(of: "ByteText", ["Fuzzing"]),
        tests(of: "Replication", ["Catalog"]),
        tests(of: "Formats", ["Replication"]),
        tests(of: "Cache", ["Fuzzing", "Replication"]),
        tests(of: "Accounts"),
        tests(of: "Catalog", ["Accounts", "Replication"]),
        tests(of: "Sharding", ["Cache", "NodeCore", "Replication"]),
        tests(of: "Files", ["Replication", "Formats"]),
        tests(of: "Chunks", ["Files", "Listening", "Replication", logging] + nio),
        tests(
            of: "Database",
            [
                "Eventually", "Digests", "Formats", "PageStore", "Pages", "PostgresServer", "Platform", "Replication",
                "SQLText",
                logging,
            ] + nio),
        tests(of: "PostgresLanguage"),
        tests(of: "PostgresFailover", ["Formats", "Replication"]),
        tests(of: "Journal", ["Eventually", "Formats", "PageStore", "Platform", "Replication", "CKintsugi"]),
        tests(of: "Node", ["Cache", "Client", "Formats", "PostgresServer", "RedisServer", "Replication", "S3Server"]),
        tests(of: "TLS"),
        tests(of: "Transport", ["Eventually", "Digests", "Formats", "Listening", "Replication", logging] + nio),
        tests(of: "S3Server", ["AdminAPI", "Chunks", "Files", "Digests", "Fuzzing", "Replication", logging] + nio),
        tests(of: "RedisServer", ["Cache", "Eventually", "Fuzzing", "NodeCore", "Replication", logging] + nio),
        tests(of: "Linearizability", ["Replication", "Cache"]),
        tests(of: "Simulation", ["NodeCore", "Formats", "Cache", "Catalog", "Replication", "Counter"]),
        tests(of: "KintsugiNode", ["Eventually", "Formats", "Replication", lifecycle, logging]),
        tests(of: "AdminAPI"),
        tests(of: "BackupFormat", ["AdminAPI", "Replication"]),
        tests(of: "Drill", ["Console"]),
        tests(of: "Console", ["AdminAPI", "Telemetry"] + nio + [.product(name: "NIOEmbedded", package: "swift-nio")]),
        tests(of: "Bench", ["Eventually"]),
        tests(of: "KintsugiTesting", ["Counter", "KintsugiNode"]),
        .testTarget(name: "TidyTests", swiftSettings: settings),
        tests(of: "Mount", ["Files", "Fuzzing", "Replication", "CFuse"]),
        tests(
            of: "KintsugiCommand",
            ["Eventually", "ByteText", "Client", "Formats", "Fuzzing", "LocalCluster", "Replication", "Terminal"]),
    ],
    swiftLanguageModes: [.v6]
)

// Debian 13's libcrypto.a calls zlib and zstd.
let cryptoFlags = ["x86_64", "aarch64"].compactMap {
    try? String(contentsOfFile: "/usr/lib/\($0)-linux-gnu/pkgconfig/libcrypto.pc", encoding: .utf8)
}
if cryptoFlags.contains(where: { $0.contains("-lzstd") }) {
    for target in package.targets where ["Digests", "TLS"].contains(target.name) {
        target.linkerSettings = [.linkedLibrary("zstd"), .linkedLibrary("z")]
    }
}

// `make drill-broken` plants a bug, to show that the drill finds it. An optimized build never has it.
if Context.environment["PLANT_EARLY_REPLY"] == "1" {
    package.targets.first { $0.name == "RedisServer" }?.swiftSettings?.append(
        .define("PLANT_EARLY_REPLY", .when(configuration: .debug)))
}
