package import Replication

/// The commands that a node's crash notes warn it of. Each has ended two runs of this very program.
package struct FatalCommands {
    package enum Reason: Equatable, Sendable {
        case bug
        /// - Parameter deaths: of the node at this command, with no other command of its group between them.
        case lackOfMemory(deaths: Int)
    }

    private var reasons: [GroupID: [CommandKey: Reason]] = [:]

    /// A bug stays for as long as the program does. A lack of memory is believed only while every run leaves a note. A run
    /// without one may have got past the command, or was stopped by an operator who has added memory. And only a
    /// group's latest command counts, since the node may have got past the others.
    package init(notes: [CrashNote], build: String, previousRun: RunMark?) {
        // Another build may have mended the bug, so it tries the command again.
        let notes = notes.filter { $0.build == build }
        let latest = Self.unbrokenNotes(among: notes, upTo: previousRun).compactMap(\.command)
        for (group, key) in notes.compactMap(\.command) {
            let deaths = notes.filter { $0.command?.group == group && $0.command?.key == key }
            let latestDeaths = latest.filter { $0.group == group }.prefix { $0.key == key }.count
            // One crash may have had another cause. It takes two at the same command to blame that command.
            if deaths.count(where: { $0.cause == .bug }) >= 2 {
                self.reasons[group, default: [:]][key] = .bug
            } else if deaths.count >= 2, latestDeaths > 0 {
                self.reasons[group, default: [:]][key] = .lackOfMemory(deaths: latestDeaths)
            }
        }
    }

    /// The notes of the latest runs, back to the first run that left none. The latest comes first.
    private static func unbrokenNotes(among notes: [CrashNote], upTo previousRun: RunMark?) -> [CrashNote] {
        guard var run = previousRun?.run else { return [] }
        var unbroken: [CrashNote] = []
        while let note = notes.last(where: { $0.run.run == run }) {
            unbroken.append(note)
            run &-= 1
        }
        return unbroken
    }

    package func reason(for key: CommandKey, in group: GroupID) -> Reason? { self.reasons[group]?[key] }

    func keys(in group: GroupID) -> Set<CommandKey> { Set((self.reasons[group] ?? [:]).keys) }

    /// Only this run forgets it. If the command ends this run too, the next one halts again.
    mutating func forget(_ key: CommandKey, in group: GroupID) { self.reasons[group]?[key] = nil }
}
