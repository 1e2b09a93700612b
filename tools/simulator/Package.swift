// swift-tools-version: 6.2
import Foundation
import PackageDescription

// The simulator and what it stands on, of the same sources. Its tests are thousands of runs, which want an optimised build, and
// a package's tests are built all or none.

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
]
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")

func layer(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: settings)
}

let package = Package(
    name: "simulator",
    dependencies: [.package(url: "https://github.com/apple/swift-collections", from: "1.6.0")],
    targets: [
        .target(name: "CKintsugi", exclude: ["commands.txt"]),
        .target(name: "CArithmetic"),
        .target(name: "CScripts", dependencies: ["CArithmetic"]),
        .systemLibrary(name: "COpenSSL"),
        layer("Digests", ["COpenSSL"]),
        layer("ByteText", []),
        layer("Replication", [deque]),
        layer("Formats", ["ByteText", "Replication", "CKintsugi"]),
        layer("Cache", ["Replication", "CArithmetic", "CKintsugi", "CScripts", "Digests", heap]),
        layer("Accounts", ["Digests"]),
        layer("Catalog", ["Accounts", "Replication"]),
        layer("PageStore", ["Formats"]),
        layer("NodeCore", ["Formats", "Catalog", "PageStore"]),
        layer("Linearizability", ["Replication"]),
        .systemLibrary(name: "CSQLite"),
        layer("Pages", ["PageStore"]),
        layer("SQLText", []),
        layer("Database", ["Pages", "CSQLite", "SQLText"]),
        layer("Files", ["Formats"]),
        layer("Sharding", ["Cache", "NodeCore"]),
        layer("Simulation", ["NodeCore", "Cache", "Sharding", "Linearizability", "Database", "Files"]),
        .executableTarget(name: "seeds", dependencies: ["Simulation"], path: "Seeds"),
        // The example needs a whole node, and is tested with that. The tests' own code takes longer to optimise than to run.
        .testTarget(
            name: "SimulationTests", dependencies: ["Simulation"], exclude: ["CounterTests.swift"],
            swiftSettings: settings + [.unsafeFlags(["-Onone"])]),
    ],
    swiftLanguageModes: [.v6]
)

// Debian 13's libcrypto.a calls zlib and zstd.
let cryptoFlags = ["x86_64", "aarch64"].compactMap {
    try? String(contentsOfFile: "/usr/lib/\($0)-linux-gnu/pkgconfig/libcrypto.pc", encoding: .utf8)
}
if cryptoFlags.contains(where: { $0.contains("-lzstd") }) {
    for target in package.targets where target.name == "Digests" {
        target.linkerSettings = [.linkedLibrary("zstd"), .linkedLibrary("z")]
    }
}
