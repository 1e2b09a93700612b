import ArgumentParser
import Replication

struct ReadsFlag: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            quorum (the default): the leader asks the other nodes before it answers reads. lease: it answers at once \
            while it holds a lease, which relies on the clocks' rates, and adds up to 0.2 s to a failover.
            """, valueName: "mode"))
    var reads: String?

    func validate() throws {
        if let reads, ReadMode(name: reads) == nil {
            throw ValidationError("--reads is quorum or lease, not '\(reads)'.")
        }
    }
}
