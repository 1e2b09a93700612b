import Foundation
import KintsugiNode

@main
struct Scheduler {
    static func main() async throws {
        let words = CommandLine.arguments
        if words.count == 3, words[1] == "init", let port = Int(words[2]) {
            let nodes = (1...3).map { ($0, KintsugiNode.Address(host: "127.0.0.1", port: port + $0)) }
            return try KintsugiNode.Seed(nodes: Dictionary(uniqueKeysWithValues: nodes)).write(toFile: "jobs.seed")
        }
        guard words.count == 2, let number = Int(words[1]) else { return say("usage: Scheduler init PORT | NODE") }
        let settings = try KintsugiNode.Settings(
            number: number, directory: "node\(number)", seed: .init(file: "jobs.seed"))
        let jobs = try ReplicatedNode(settings: settings) { Jobs() }
        try await jobs.node.start()
        say("ready")

        let worker = Task { try await work(on: jobs) }
        for await line in inputLines() {
            do { say(try await respond(to: line, jobs)) } catch { say("failed, try again: \(error)") }
        }
        worker.cancel()
        try await jobs.node.stop()
    }
}

func work(on jobs: ReplicatedNode<Jobs>) async throws {
    while true {
        try await Task.sleep(for: .milliseconds(200))
        // If either write fails, the lease expires and the job is claimed again.
        guard let name = try? await jobs.write(.claim) else { continue }
        say("running \(name)")
        try await Task.sleep(for: .seconds(2))  // The job's work goes here.
        if (try? await jobs.write(.finish(name: name))) != nil { say("finished \(name)") }
    }
}

func respond(to line: String, _ jobs: ReplicatedNode<Jobs>) async throws -> String {
    let words = line.split(separator: " ").map(String.init)
    guard words.count == 3, words[0] == "add", let delay = UInt32(words[2]) else {
        return try await "pending \(jobs.read(.pending)), done \(jobs.read(.done))"
    }
    return try await jobs.write(.add(name: words[1], delaySeconds: delay)).map { "added \($0)" } ?? "already added"
}

/// `readLine` blocks, so it gets a thread of its own.
func inputLines() -> AsyncStream<String> {
    AsyncStream { lines in
        Thread.detachNewThread {
            while let line = readLine() { lines.yield(line) }
            lines.finish()
        }
    }
}

func say(_ line: String) { FileHandle.standardOutput.write(Data("\(line)\n".utf8)) }
