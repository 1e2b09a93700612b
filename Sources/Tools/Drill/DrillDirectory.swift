package import Dispatch
import FoundationEssentials
import Glibc
import LocalCluster
import Terminal

/// The temporary directory of a drill's cluster.
package enum DrillDirectory {
    package static func make() throws -> String {
        let base = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
        var template = Array("\(base)/kintsugi-demo-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw CommandFailure(
                code: 73, message: "No directory can be made in \(base): \(String(cString: strerror(errno))).")
        }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    package static func remove(_ directory: String) {
        try? LocalCluster.load(directory).stop()
        try? FileManager.default.removeItem(atPath: directory)
    }

    package static func cleanUpWhenInterrupted(_ directory: String) -> [any DispatchSourceSignal] {
        [SIGINT, SIGTERM].map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler {
                note("interrupted: ending the nodes")
                Self.remove(directory)
                Glibc.exit(128 + number)
            }
            source.resume()
            return source
        }
    }
}
