import AdminAPI
import ArgumentParser

struct KeyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "key", abstract: "Manage the key by which nodes know each other.", subcommands: [Rotate.self])

    struct Rotate: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rotate",
            abstract: "Replace the cluster's key while the cluster serves.",
            discussion: """
                All nodes have to be up. Afterwards the old seed and join files no longer admit a node: \
                `kintsugi node add` writes a new file. Passwords, S3 keys and the certificate authority do not change.
                """)
        @OptionGroup var target: Target

        func run() throws {
            try self.target.show(.rotateKey) { (_: KeyRotation) in
                """
                All nodes have the new key, and refuse the old one. Old seed and join files no longer admit a node.
                If the old key has leaked, also revoke the S3 master key (kintsugi files key drop), and change a password \
                that `kintsugi setup` made: both were derived from it.
                If the cluster has its own certificate authority, a leaked seed has that key too: run `kintsugi ca rotate`.
                """
            }
        }
    }
}
