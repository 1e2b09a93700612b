// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Scheduler",
    dependencies: [.package(name: "kintsugi", path: "../..")],
    targets: [
        .executableTarget(name: "Scheduler", dependencies: [.product(name: "KintsugiNode", package: "kintsugi")]),
        .testTarget(
            name: "SchedulerTests", dependencies: ["Scheduler", .product(name: "KintsugiTesting", package: "kintsugi")]),
    ]
)
