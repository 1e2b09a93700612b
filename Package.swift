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

/// Puts targets into a folder of `Sources`. The folders are the layers, and `LayeringTests` holds their rule.
func folder(_ name: String, _ targets: [Target]) -> [Target] {
    for target in targets { target.path = "Sources/\(name)/\(target.name)" }
    return targets
}

func layer(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: settings)
}

func tests(of name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .testTarget(
        name: name + "Tests", dependencies: [.byName(name: name)] + dependencies, swiftSettings: settings)
}

/// What any layer may use.
let base = folder(
    "Base",
    [
        layer("ByteText", []),
        layer("SQLText", []),
        layer("Locking", []),
        layer("Digests", ["COpenSSL"]),
        layer("TLS", ["COpenSSL"]),
        layer("Listening", ["CKintsugi", "TLS"] + nio),
        layer("Terminal", ["ByteText"]),
        .target(name: "CKintsugi", exclude: ["commands.txt"]),
        .systemLibrary(name: "COpenSSL", providers: [.apt(["libssl-dev"])]),
    ])

/// A node without any service. It names no kind of space.
let engine = folder(
    "Engine",
    [
        layer("Replication", collections),
        layer("Formats", ["ByteText", "CKintsugi", "Replication"] + collections),
        layer("PageStore", ["Formats", "Replication"]),
        layer("Accounts", ["Digests"]),
        layer("Catalog", ["Accounts", "Replication"]),
        layer("Archiving", ["Formats", "Replication"]),
        layer("NodeCore", ["Accounts", "Archiving", "Catalog", "Formats", "PageStore", "Replication"] + collections),
        layer("AdminAPI", []),
        layer("Platform", ["CKintsugi", "Replication"]),
        layer("Authentication", ["Accounts", "Platform"]),
        layer("Telemetry", ["AdminAPI", "Platform"]),
        layer("Journal", ["Archiving", "CKintsugi", "Formats", "PageStore", "Platform", "Replication"]),
        layer("Transport", ["CKintsugi", "Digests", "Formats", "Listening", "Platform", "Replication", logging] + nio),
        layer(
            "Node",
            [
                "Accounts", "AdminAPI", "Archiving", "Authentication", "ByteText", "CKintsugi", "Catalog", "Digests",
                "Formats", "Journal", "Listening", "NodeCore", "PageStore", "Platform", "Replication", "TLS",
                "Telemetry", "Transport", logging,
            ] + nio),
    ])

/// Caches.
let redis = folder(
    "Redis",
    [
        layer(
            "Cache",
            [
                "CArithmetic", "CKintsugi", "CScripts", "Digests", "Replication",
                .product(name: "HeapModule", package: "swift-collections"),
            ] + collections),
        // Divides a client's commands among the shards of a cache, and joins their replies.
        layer("Sharding", ["Cache", "Catalog", "NodeCore", "Replication"] + collections),
        // What `kintsugi proxy` decides for a Redis client, and what a node decides for such a proxy.
        layer("RedisProxy", ["Cache", "Digests", "NodeCore", "Replication"] + collections),
        layer(
            "RedisServer",
            [
                "Accounts", "AdminAPI", "Authentication", "CKintsugi", "Cache", "Catalog", "Digests", "Formats",
                "Journal", "Listening", "Node", "NodeCore", "Platform", "RedisProxy", "Replication", "Sharding", "TLS",
                "Telemetry", logging,
            ] + nio + collections),
        // Lua 5.1: liblua5.1-0-dev and lua-cjson-dev.
        .target(name: "CScripts", dependencies: ["CArithmetic"]),
        .target(name: "CArithmetic"),
    ])

/// What both kinds of database share.
let sql = folder(
    "SQL",
    [
        layer("PostgresMessages", []),
        // What `kintsugi proxy` decides for a SQL client.
        layer("PostgresProxy", ["Digests", "PostgresMessages", "Replication"]),
        layer(
            "PostgresRelay",
            [
                "Accounts", "AdminAPI", "CKintsugi", "Digests", "Listening", "Platform", "PostgresMessages",
                "Replication", "TLS", logging,
            ] + nio),
    ])

/// Databases of kind `database`.
let embedded = folder(
    "SQL/Embedded",
    [
        layer("Pages", ["CKintsugi", "Formats", "Locking", "PageStore", "Replication"]),
        layer(
            "Database", ["CKintsugi", "CSQLite", "Formats", "Locking", "Pages", "Platform", "Replication", "SQLText"]),
        layer("PostgresLanguage", ["CPgQuery", "SQLText"]),
        layer(
            "PostgresServer",
            [
                "Accounts", "AdminAPI", "Authentication", "CPCRE", "CUTF8Proc", "Database", "Digests", "Formats",
                "Journal", "Node", "NodeCore", "Pages", "Platform", "PostgresLanguage", "PostgresMessages",
                "PostgresRelay", "Replication",
                "SQLText", "TLS", "Telemetry", logging,
            ] + nio),
        .systemLibrary(name: "CSQLite", providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(name: "CPgQuery", providers: [.apt(["libpg-query-dev", "libprotobuf-c-dev"])]),
        .systemLibrary(name: "CPCRE", providers: [.apt(["libpcre2-dev"])]),
        .systemLibrary(name: "CUTF8Proc", providers: [.apt(["libutf8proc-dev"])]),
    ])

/// Databases of kind `postgres`.
let stock = folder(
    "SQL/Stock",
    [
        layer("PostgresAccess", ["Accounts", "ByteText", "PostgresMessages", "SQLText"]),
        layer("PostgresFailover", ["AdminAPI", "ByteText", "Catalog", "Formats", "PostgresMessages", "Replication"]),
        layer("PostgresSimulation", ["AdminAPI", "Catalog", "PostgresFailover", "Replication"]),
        layer(
            "StockPostgres",
            [
                "Accounts", "AdminAPI", "Archiving", "Authentication", "ByteText", "CKintsugi", "Catalog", "Formats",
                "Journal", "Locking", "Node", "NodeCore", "Platform", "PostgresAccess", "PostgresFailover",
                "PostgresMessages", "PostgresRelay", "Replication", "SQLText", "Telemetry", logging,
            ] + nio),
    ])

/// Buckets.
let s3 = folder(
    "S3",
    [
        layer("Files", ["Formats", "Replication"]),
        // What `kintsugi proxy` decides for an S3 request, and what a node decides for such a proxy.
        layer("S3Proxy", ["ByteText", "Digests", "Files", "Replication"]),
        layer(
            "Chunks",
            [
                "Archiving", "CKintsugi", "Digests", "Files", "Formats", "Journal", "Listening", "Platform",
                "Replication", logging,
            ]
                + nio),
        layer(
            "S3Server",
            [
                "Accounts", "AdminAPI", "Archiving", "Authentication", "ByteText", "Chunks", "Digests", "Files",
                "Formats",
                "Journal", "Listening", "Node", "Platform", "Replication", "S3Proxy", "TLS", "Telemetry", logging,
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ] + nio),
    ])

/// The public libraries.
let library = folder(
    "Library",
    [
        layer(
            "KintsugiNode",
            ["ByteText", "Formats", "Journal", "Node", "NodeCore", "Platform", "Replication", lifecycle, logging]),
        layer("KintsugiTesting", ["Formats", "KintsugiNode", "NodeCore", "PageStore", "Replication"] + collections),
    ])

/// The command line, clients and the simulator.
let tools = folder(
    "Tools",
    [
        layer(
            "KintsugiCommand",
            [
                "Accounts", "AdminAPI", "Archiving", "Backup", "BackupFormat", "Bench", "ByteText", "CKintsugi",
                "Cache", "Catalog", "Client",
                "Console", "Database", "Digests", "Drill", "Formats", "Journal", "Listening", "LocalCluster", "Mount",
                "Node", "NodeCore", "Platform", "PointInTime", "PostgresAccess", "PostgresServer", "PostgresSimulation",
                "Proxy", "RedisProxy", "RedisServer", "Replication", "S3Server",
                "SQLText", "Simulation", "StockPostgres", "TLS", "Telemetry", "Terminal", "Tickles", logging,
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ]),
        .executableTarget(name: "kintsugi", dependencies: ["KintsugiCommand"], swiftSettings: settings),
        layer("Client", ["AdminAPI", "ByteText", "Digests", "Platform", "TLS"]),
        layer(
            "Mount",
            ["CFuse", "CKintsugi", "Client", "Digests", "Files", "Formats", "Locking", "Platform", "Replication"]),
        .target(name: "CFuse"),
        // Tells clients that the floating address has moved.
        layer("Tickles", ["Formats", "Node", "NodeCore", "Platform", "Replication", logging]),
        layer(
            "Backup",
            [
                "AdminAPI", "Archiving", "BackupFormat", "ByteText", "Cache", "Catalog", "Client", "Digests", "Files",
                "Mount", "NodeCore", "Platform", "PostgresAccess", "PostgresMessages", "Replication", "SQLText", "TLS",
                "Telemetry", "Terminal", logging,
            ]),
        layer(
            "PointInTime",
            [
                "Accounts", "AdminAPI", "Archiving", "Backup", "BackupFormat", "ByteText", "Cache", "Catalog",
                "Chunks", "Client", "Files", "Formats", "Journal", "Node", "NodeCore", "PageStore", "Pages", "Platform",
                "PostgresFailover", "RedisServer", "Replication", "StockPostgres",
            ]),
        layer(
            "BackupFormat",
            [
                "AdminAPI", "Archiving", "ByteText", "COpenSSL", "Catalog", "Digests", "Formats", "PostgresAccess",
                "Replication",
            ]),
        layer(
            "Console",
            [
                "Accounts", "AdminAPI", "Authentication", "ByteText", "Catalog", "Client", "ConsoleAssets", "Digests",
                "Listening",
                "Platform", "TLS", "Telemetry", "Terminal", logging, .product(name: "NIOHTTP1", package: "swift-nio"),
            ] + nio),
        .target(name: "ConsoleAssets", exclude: ["web"]),
        layer(
            "LocalCluster",
            ["ByteText", "Catalog", "Client", "Formats", "Platform", "Replication", "TLS", "Terminal"]),
        layer("Bench", ["CKintsugi", "Platform", "TLS", .product(name: "Histogram", package: "hdrhistogram-swift")]),
        layer(
            "Drill",
            [
                "AdminAPI", "Bench", "ByteText", "CKintsugi", "Catalog", "Client", "Console", "Formats", "Journal",
                "LocalCluster",
                "Platform", "Replication", "Terminal", "Transport",
            ] + nio + collections),
        layer(
            "Simulation",
            [
                "Accounts", "Archiving", "Cache", "Catalog", "Database", "Files", "Formats", "Linearizability",
                "NodeCore", "PageStore", "Pages", "Platform", "ProxyRouting", "RedisProxy", "Replication", "S3Proxy",
                "Sharding",
            ] + collections),
        // `kintsugi proxy`, and its choice of nodes, which knows no protocol.
        layer(
            "Proxy",
            [
                "AdminAPI", "ByteText", "Client", "Digests", "Listening", "Platform", "PostgresMessages",
                "PostgresProxy", "ProxyRouting", "RedisProxy", "RedisServer", "Replication", "S3Proxy", "TLS",
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ] + nio + collections),
        layer("ProxyRouting", ["Replication"]),
        layer("Linearizability", ["Replication"]),
        .executableTarget(name: "seeds", dependencies: ["NodeCore", "Replication", "Simulation"]),
    ])

let examples: [Target] = [
    // A package of its own, which `make example` builds. Here it only has to keep compiling.
    .executableTarget(name: "SchedulerExample", dependencies: ["KintsugiNode"], path: "Examples/Scheduler/Sources"),
    .executableTarget(name: "Counter", dependencies: ["KintsugiNode"], path: "Examples/Counter"),
]

let testTargets: [Target] = [
    .target(name: "Eventually", path: "Tests/Eventually", swiftSettings: settings),
    .target(name: "Fuzzing", dependencies: ["Replication"], path: "Tests/Fuzzing", swiftSettings: settings),
    tests(of: "ByteText", ["Fuzzing"]),
    tests(of: "Replication", ["Catalog"]),
    tests(of: "Formats", ["Replication"]),
    tests(of: "Cache", ["Fuzzing", "Replication"]),
    tests(of: "Accounts"),
    tests(of: "Archiving", ["Formats", "Replication"]),
    tests(of: "Catalog", ["Accounts", "Replication"]),
    tests(of: "Sharding", ["Cache", "NodeCore", "Replication"]),
    tests(of: "RedisProxy", ["Cache", "Fuzzing", "NodeCore", "Replication"]),
    tests(of: "ProxyRouting", ["Replication"]),
    tests(of: "Files", ["Replication", "Formats"]),
    tests(of: "S3Proxy", ["Files", "Replication"]),
    tests(of: "Chunks", ["Files", "Listening", "Replication", logging] + nio),
    tests(
        of: "Database",
        [
            "Eventually", "Digests", "Formats", "PageStore", "Pages", "PostgresRelay", "PostgresServer", "Platform",
            "Replication",
            "SQLText",
            logging,
        ] + nio),
    tests(of: "PostgresLanguage"),
    tests(of: "PostgresProxy", ["PostgresMessages", "Replication"]),
    tests(of: "PostgresAccess", ["Accounts", "PostgresMessages"]),
    tests(of: "PostgresFailover", ["Formats", "PostgresMessages", "PostgresSimulation", "Replication"]),
    tests(
        of: "StockPostgres",
        ["AdminAPI", "Locking", "PostgresFailover", "PostgresMessages", "PostgresRelay", "Replication", logging]),
    tests(of: "Journal", ["Eventually", "Formats", "PageStore", "Platform", "Replication", "CKintsugi"]),
    tests(of: "Node", ["Cache", "Client", "Formats", "PostgresServer", "RedisServer", "Replication", "S3Server"]),
    tests(of: "Platform"),
    tests(of: "TLS"),
    tests(of: "Transport", ["Eventually", "Digests", "Formats", "Listening", "Replication", logging] + nio),
    tests(of: "S3Server", ["AdminAPI", "Chunks", "Files", "Digests", "Fuzzing", "Replication", logging] + nio),
    tests(of: "RedisServer", ["Cache", "Eventually", "Fuzzing", "NodeCore", "Replication", logging] + nio),
    tests(of: "Linearizability", ["Replication", "Cache"]),
    tests(
        of: "Simulation",
        ["Accounts", "Archiving", "NodeCore", "Formats", "Cache", "Catalog", "Replication", "Counter"]),
    tests(of: "KintsugiNode", ["Eventually", "Formats", "Replication", lifecycle, logging]),
    tests(of: "AdminAPI"),
    tests(of: "Tickles", ["Formats", "NodeCore", "Replication"]),
    tests(
        of: "Backup",
        ["AdminAPI", "Archiving", "BackupFormat", "Client", "Digests", "Replication", "Telemetry", logging]),
    tests(of: "BackupFormat", ["AdminAPI", "Archiving", "Replication"]),
    tests(of: "PointInTime", ["AdminAPI", "Archiving", "BackupFormat", "Replication"]),
    tests(of: "Drill", ["AdminAPI", "Console"]),
    tests(of: "Console", ["AdminAPI", "Telemetry"] + nio + [.product(name: "NIOEmbedded", package: "swift-nio")]),
    tests(of: "Bench", ["Eventually"]),
    tests(of: "KintsugiTesting", ["Counter", "KintsugiNode"]),
    .testTarget(name: "TidyTests", swiftSettings: settings),
    tests(of: "Mount", ["Digests", "Files", "Fuzzing", "Locking", "Replication", "CFuse"]),
    tests(
        of: "KintsugiCommand",
        [
            "AdminAPI", "Eventually", "ByteText", "Client", "Formats", "Fuzzing", "LocalCluster", "Replication",
            "Terminal", "TLS",
        ]),
]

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
    targets: [base, engine, redis, sql, embedded, stock, s3, library, tools, examples, testTargets].flatMap { $0 },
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

// Optimizing a module takes about four times as long as compiling it. These modules do nothing for each byte or each
// request, so no build optimizes them (decision 0030). The tests' own code also takes longer to optimize than to run.
// Without the second flag, the compiler would read each such module twice, once for its interface alone.
let unoptimized = ["KintsugiCommand", "LocalCluster"]
for target in package.targets where target.isTest || unoptimized.contains(target.name) {
    target.swiftSettings = settings + [.unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"])]
}
