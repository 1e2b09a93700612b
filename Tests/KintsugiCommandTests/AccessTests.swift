import Foundation
import Testing

/// Who gets in, and what the command line hands to other programs.
@Suite(.serialized)
struct AccessTests {
    /// The refusal comes before anything listens.
    @Test(arguments: ["redis", "postgres", "s3"])
    func aListenerBeyondLoopbackNeedsAPassword(name: String) throws {
        let directory = try TemporaryDirectory()
        let outcome = try Program.kintsugi(
            "serve", "--node", "1", "--dir", directory.path, "--\(name)-listen", "0.0.0.0:0")
        #expect(outcome.code == 78 && outcome.errors.contains("\(name).listen is 0.0.0.0"), "\(outcome.errors)")
    }

    @Test func aClusterWithTLSInADirectoryWithAnAwkwardName() throws {
        let parent = try TemporaryDirectory()
        let directory = parent.path + "/it's my $HOME"
        let ports = try PortBlock()
        defer { withExtendedLifetime(ports) { _ = try? Program.kintsugi("cluster", "stop", "--dir", directory) } }
        let started = try Program.kintsugi(
            "cluster", "start", "--nodes", "1", "--tls", "--dir", directory, "--base-port", "\(ports.base)")
        try #require(started.code == 0)

        let script = #"eval "$("$0" files env --dir "$1")"; printf %s "$AWS_CA_BUNDLE""#
        let authority = try Program.run("sh", ["-c", script, Program.kintsugi, directory]).output
        #expect(authority.hasSuffix("/it's my $HOME/tls/ca.pem"))
        let verdict = try Program.run(
            "openssl", ["verify", "-x509_strict", "-CAfile", directory + "/tls/ca.pem", directory + "/tls/node.pem"])
        #expect(verdict.code == 0, "\(verdict.errors)")

        // A node's own directory, as `serve` has it on a machine.
        let status = try Program.kintsugi("status", "--dir", directory + "/1", "--json").json()
        #expect((status["nodes"] as? [[String: Any]])?.first?["id"] as? Int == 1)
        defer { _ = try? Program.kintsugi("cluster", "stop", "--dir", directory + "/1") }
        let second = try Program.kintsugi("cluster", "start", "--nodes", "1", "--tls", "--dir", directory + "/1")
        #expect(second.code == 73 && second.errors.contains("a node's data directory"))
        #expect(!FileManager.default.fileExists(atPath: directory + "/1/tls"))
    }
}
