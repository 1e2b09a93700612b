import Foundation
import Testing

/// New behaviour goes into a small part, and no class comes to know everything (decision 0037).
@Suite struct CoreStructureTests {
    /// The lines of each class and its extensions, without comments.
    private var bodies: [String: [String]] = [:]

    init() throws { try self.init(module: "Engine/NodeCore") }

    private init(module: String) throws {
        let folder = URL(fileURLWithPath: #filePath + "/../../../Sources/" + module).standardized.path
        for file in try FileManager.default.subpathsOfDirectory(atPath: folder) where file.hasSuffix(".swift") {
            var owner: String?
            for line in try String(contentsOfFile: "\(folder)/\(file)", encoding: .utf8).components(separatedBy: "\n") {
                if line.hasPrefix(" ") {
                    if let owner { self.bodies[owner, default: []].append(line.components(separatedBy: "//")[0]) }
                } else if !line.isEmpty {
                    owner = line.prefixMatch(of: /[a-z ]*(?:class|extension) (\w+)/).map { String($0.1) }
                }
            }
        }
    }

    /// A computed property counts as a method.
    private func size(of name: String) -> (methods: Int, properties: Int) {
        let declaration = #/(?: {4})(?:(?!static)[a-z()]+ )*(?:func|var|let) /#
        let members = self.bodies[name, default: []].filter {
            !$0.hasPrefix("     ") && $0.prefixMatch(of: declaration) != nil
        }
        let properties = members.count { !$0.contains("func ") && !$0.contains("{") }
        return (members.count - properties, properties)
    }

    @Test func theCoreStaysSmall() {
        let (own, inherited) = (self.size(of: "NodeCore"), self.size(of: "CorePart"))
        #expect((50..<200).contains(own.methods + inherited.methods))
        #expect((10..<30).contains(own.properties + inherited.properties))
    }

    @Test func theSimulatedWorldStaysSmall() throws {
        let simulator = try Self(module: "Tools/Simulation")
        #expect((50..<120).contains(simulator.size(of: "World").methods))
        #expect((10..<45).contains(simulator.size(of: "World").properties))
        #expect(simulator.bodies.keys.filter { simulator.size(of: $0).methods > 60 } == ["World"])
    }

    @Test func noPartIsLargeOrNamesTheCore() throws {
        try #require(self.bodies["DiskProof"] != nil)
        for (name, lines) in self.bodies where name != "NodeCore" {
            #expect(self.size(of: name).methods <= 60, "\(name)")
            #expect(lines.filter { $0.contains("NodeCore") } == [], "\(name)")
        }
    }
}
