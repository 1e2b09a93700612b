import NodeCore
import Replication

/// Connects the core with the service that keeps the chunks of files.
extension Runtime {
    var contentsView: ContentsView { self.core.contentsView }

    /// The core acts on it at its next tick.
    func contentsChanged(_ progress: ContentsProgress, of group: GroupID) {
        self.core.contentsChanged(progress, of: group)
    }

    /// For `KINTSUGI STATUS`.
    var contentsJSON: String {
        let progress = self.core.contentsProgress
        return """
            {"missing":\(progress.missing),"total":\(progress.total),"lost":\(progress.lost),\
            "disk_full":\(progress.isDiskFull)}
            """
    }
}
