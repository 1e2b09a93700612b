import ByteText
import Client
import Formats
import Fuzzing
import LocalCluster
import Replication
import Terminal
import Testing

@testable import KintsugiCommand

private func values(_ text: String) throws -> [Setting: String] { try Settings.values(inFile: text, path: "file") }

private let sampleFile = """
    # node one
    ---
    max-memory: 1.5 GiB  # half
    redis:
      listen: "127.0.0.1:1"
    tls: required
    log: {level: INFO, format: 'json'}
    password-file: null

    """

/// Settings, seeds and password files as people write them.
@Suite struct SettingTests {
    private static func savedByEditors(_ text: String) -> [String] {
        ["\n", "\r\n", "\r", " \t\n", "\n\n"].flatMap { end in
            ["", "\u{feff}"].map { $0 + text.lines.joined(separator: end) }
        }
    }

    @Test func filesReadTheSameHoweverTheyWereSaved() throws {
        let expected: [Setting: String] = [
            .maxMemory: "1.5 GiB", .redisListen: "127.0.0.1:1", .tls: "required", .logLevel: "INFO", .logFormat: "json",
        ]
        for text in Self.savedByEditors(sampleFile) { #expect(try values(text) == expected) }
        for text in Self.savedByEditors("pass word\nother") { #expect(Access.password(inFile: text) == "pass word") }
        var seed = try ClusterSeed.founding(peers: ["1=a:1", "2=[::1]:2"], strategy: .consensus)
        seed.authority = .init(version: 2, secret: [0, 15, 255])
        seed.password = "pass wörd"
        for text in Self.savedByEditors(seed.text) { #expect(try ClusterSeed(text: text) == seed) }
    }

    @Test(arguments: [
        "dir: &a x", "dir: |", "dir: 'a' b", "dir: \"a", "log: {level: info", "log:\n    level: info\n  format: json",
        "dir: a\n  b", "--- dir: a", "dir:a",
    ])
    func otherYAMLIsRefused(text: String) { #expect(throws: CommandFailure.self) { try values(text) } }

    @Test func sizesAndDurations() {
        for text in ["4GiB", "4Gi", "4G", "4gb", "4 GB", "4096m", "4294967296"] {
            #expect(Quantity.bytes(text) == 4 << 30)
        }
        #expect(Quantity.bytes("1.5gb") == 3 << 29)
        for text in ["1h30m", "90min", "1.5h", "1 hour 30 minutes", "5400000"] {
            #expect(Quantity.milliseconds(text) == 5_400_000)
        }
        for text in ["", "1.5", "-1s", "1h30", "30m1h", "1,5gb", "1.2.3s", "0.1ms", "4x", "99999999999999999999d"] {
            #expect(Quantity.bytes(text) == nil && Quantity.milliseconds(text) == nil, "\(text)")
        }
    }

    @Test func wordsAreTakenInAnyCase() throws {
        let settings = try Settings(
            flags: [.logLevel: "WARN", .s3Domain: "S3.Example.com."], environment: ["KINTSUGI_TLS": "false\r"])
        #expect([.logLevel, .s3Domain, .tls].map(settings.text) == ["warning", "s3.example.com", "off"])
    }

    @Test func aDurationWithoutAUnitIsWarnedOfAndAShortReplacementRefused() throws {
        let settings = try Settings(flags: [.sickAfter: "4000", .replaceAfter: "0"], environment: [:])
        #expect(settings.warnings.count == 1 && settings.warnings[0].contains("4000 milliseconds"))
        for time in ["10", "1999ms"] {
            #expect(throws: CommandFailure.self) { try Settings(flags: [.replaceAfter: time], environment: [:]) }
        }
    }

    @Test func variablesOfKubernetesAreNoSettings() {
        let variables = [
            "KINTSUGI_SERVICE_HOST": "10.0.0.1", "KINTSUGI_SERVICE_PORT_REDIS": "1",
            "KINTSUGI_PORT": "tcp://10.0.0.1:1",
            "KINTSUGI_PEERS_PORT_7101_UDP_ADDR": "10.0.0.1", "KINTSUGI_S3_SERVICE_PORT": "1",
        ]
        #expect(throws: Never.self) { try Settings(flags: [:], environment: variables) }
        #expect(throws: CommandFailure.self) { try Settings(flags: [:], environment: ["KINTSUGI_PORT": "7001"]) }
    }

    @Test func anyTextOfOneLineSurvivesAsASetting() throws {
        let directory = try TemporaryDirectory()
        for var fuzzer in FuzzInputs("texts of settings", quick: 300) {
            let path = "/" + fuzzer.text()
            guard Setting.tlsKey.complaint(about: path) == nil else {
                #expect(path.utf8.contains(0x0a), "seed \(fuzzer.seed)")
                continue
            }
            let single = path.fields("'", keepingEmpty: true).joined(separator: "''")
            let double = path.fields("\\", keepingEmpty: true).joined(separator: #"\\"#)
                .fields("\"", keepingEmpty: true).joined(separator: #"\""#)
            KeptSettings.write([.tlsKey: path], to: directory.path)
            for read in [
                try values("tls-key: '\(single)' # c"), try values("tls: {key: \"\(double)\"}"),
                KeptSettings.read(directory.path),
            ] { #expect(read[.tlsKey]?.hasSameBytes(as: path) == true, "seed \(fuzzer.seed)") }
        }
    }
}

@Suite struct SettingsFuzzTests {
    @Test func noFileOrValueTraps() throws {
        let seed = try ClusterSeed.founding(peers: ["1=a:1", "2=[::1]:2"], strategy: .consensus)
        let samples = ["4gb", "1h30m", "127.0.0.1:7001", "[::]:65535", "1=a:1,2=b:2", "65535", "on", "s3.test"]
        for var fuzzer in FuzzInputs("settings and seeds", quick: 1500) {
            func damaged(_ text: String) -> String {
                String(fileContents: fuzzer.damage(Array(text.utf8), marks: Array("\r\n\t :#'\"\\{},.[]=0".utf8)))
            }
            _ = try? Settings(flags: values(damaged(sampleFile)), environment: [:])
            let read = try? ClusterSeed(text: damaged(seed.text))
            #expect(read == nil || read == seed, "seed \(fuzzer.seed)")
            // Files would be read, and a large number of clients is warned of.
            let setting = fuzzer.pick(
                Setting.allCases.filter { if case .text = $0.form { false } else { $0 != .maxClients } })
            let sample = fuzzer.pick(samples)
            var flags: [Setting: String] = [.node: "1", .dir: "/nonexistent", .maxMemory: "1gb", .maxClients: "1"]
            flags[setting] = fuzzer.seed % 4 == 0 ? sample : damaged(sample)
            _ = try? ServeCommand.configuration(from: Settings(flags: flags, environment: [:]))
        }
    }
}
