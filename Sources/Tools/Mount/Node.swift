import Files
import Locking
import Replication

/// A file or directory that the kernel knows. It can have several inodes for a file: see `KernelInodes`.
final class Node: @unchecked Sendable {
    let id: UInt64
    let isDirectory: Bool

    // Of the tree, under its lock.
    /// That programs see. It is the same in every mount, and after a rename; without inodes, a file that came by S3 gets another with its new name.
    fileprivate(set) var number: UInt64
    /// When it got that: who had asked before knows it by the old one.
    fileprivate var numbered: UInt64 = 0
    fileprivate(set) var parent: Node?
    /// As the space has it; that of a directory ends with "/".
    fileprivate(set) var name: [UInt8]
    fileprivate(set) var shownName: [UInt8]
    /// Its other known names. The one above was seen last.
    fileprivate var aliases: [(parent: Node, shownName: [UInt8], name: [UInt8])] = []
    fileprivate var lookups: UInt64 = 0
    /// The key that another mount renamed it to while it was in use here; for a directory also the numbers along that.
    fileprivate var moved: (key: [UInt8], route: [UInt64])?
    /// Until when the kernel may know a directory by its name.
    fileprivate var nameExpiry: Nanoseconds = 0

    /// Held while contents or attributes change, also at the cluster: so a file is written under the name that it has.
    let lock = Lock()
    /// As the cluster was last known to have it; nil for a directory that nobody made.
    var file: FileDescription?
    var attributes: Attributes
    /// Changed attributes. They go to the cluster with the contents.
    var newFields: Set<Attributes.Field> = []
    /// Of an open file.
    var image: FileImage?
    /// Of the last commit since the file was opened for writing. A bucket with versioning keeps one version of such a series.
    var lastTag: EntityTag?
    /// The tag of a commit that failed, and may have taken effect. Nothing is added to the image until that is settled.
    var uncertainCommit: EntityTag?
    /// The lease under whose locks the uncommitted data was written.
    var fence: UInt64?
    /// How often written data was discarded. Descriptors from before that can neither write nor sync.
    var losses = 0
    /// How often pages of a mapping were refused. Descriptors from before that can go on writing, but their syncs fail.
    var refusals = 0
    /// How many of this mount's commits have been applied. A new tag does not show that, since other clients change it too.
    var commits = 0
    /// For how many rounds of `writeBack` it has been dirty.
    var dirtyRounds = 0
    /// The descriptor through which each owner last asked for a lock.
    var lockHandles: [FileLock.Owner: UInt64] = [:]
    /// Those among them whose locks may include an exclusive one.
    var exclusiveOwners: Set<FileLock.Owner> = []
    var mapping = SharedMapping()
    /// By the kernel's inode, for those that were opened so that they can be mapped.
    var seenPages: [UInt64: SeenPages] = [:]
    /// By their offsets.
    var replacedPages: [UInt64: ReplacedPage] = [:]
    /// How often the kernel's pages became stale.
    var foreignChanges = 0
    var openCount = 0
    /// Descriptors that append past the kernel's cache.
    var directAppenders = 0
    /// Without a lease: it has lost its name while somebody had it open, and goes with the last who has.
    var isUnlinked = false
    /// Of what was written, and of what was read when the name went.
    var uploads: [UInt64] = []
    var lastPart: UInt16 = 0
    /// Parts on their way to the cluster, oldest first, with what they hold.
    var transfers: [(part: FileImage.Part, bytes: [UInt8], outcome: Pending<Void>)] = []
    /// When this mount last changed it: what was asked before that is old.
    var changed: UInt64 = 0
    /// When this mount last took a name from it.
    var lostName: UInt64 = 0
    /// Writes that begin within a page leave holes in what the kernel has, each of which it would read by itself.
    var hasTornPages = false
    /// The version whose contents the kernel has, as far as it has any.
    var cachedVersion: UInt64 = 0
    /// All contents of a small file, which came with its opening.
    var prefetched: (version: UInt64, bytes: [UInt8])?

    fileprivate init(
        id: UInt64, number: UInt64, isDirectory: Bool, parent: Node?, name: [UInt8], shownName: [UInt8],
        _ attributes: Attributes
    ) {
        self.id = id
        self.number = number
        self.isDirectory = isDirectory
        self.parent = parent
        self.name = name
        self.shownName = shownName
        self.attributes = attributes
    }

    /// The uncommitted changes, which a call saves so that it can take its own change back.
    typealias Draft = (image: FileImage?, newFields: Set<Attributes.Field>)

    var draft: Draft {
        get { (image: self.image, newFields: self.newFields) }
        set {
            self.image = newValue.image
            self.newFields = newValue.newFields
        }
    }

    var isDirty: Bool { self.image?.isChanged == true || !self.newFields.isEmpty || self.uncertainCommit != nil }
    var size: UInt64 { self.isDirectory ? 0 : self.image?.size ?? self.file?.size ?? 0 }

    func forgetLocks(of owners: [FileLock.Owner]) {
        for owner in owners { self.lockHandles[owner] = nil }
        self.exclusiveOwners.subtract(owners)
    }
}

/// All nodes, and which is called what.
final class Tree: @unchecked Sendable {
    struct Name {
        var parent: Node
        var name: [UInt8]
        var shownName: [UInt8]
    }

    private struct Place: Hashable {
        var parent: UInt64
        var shownName: [UInt8]
    }

    private let lock = Lock()
    private var nodes: [UInt64: Node] = [:]
    private var children: [Place: Node] = [:]
    /// By inode, if the cluster has inodes.
    private var files: [UInt64: Node] = [:]
    private var open: [UInt64: Node] = [:]
    private var lastID: UInt64 = 1
    private var ticks: UInt64 = 0
    /// When a name last went from a directory: a listing from before that may have it.
    private var removals: [UInt64: UInt64] = [:]
    let root: Node

    private static let maxAliases = 1000

    init(_ attributes: Attributes) {
        self.root = Node(
            id: 1, number: 1, isDirectory: true, parent: nil, name: [], shownName: [], attributes)
        self.nodes[1] = self.root
    }

    /// Grows with each call.
    func tick() -> UInt64 {
        self.lock.withLock {
            self.ticks += 1
            return self.ticks
        }
    }

    func newID() -> UInt64 {
        self.lock.withLock {
            self.lastID += 1
            return self.lastID
        }
    }

    /// The name by which it was seen last; nil if it has none.
    func place(of node: Node) -> Name? {
        self.lock.withLock {
            guard let parent = node.parent, self.children[Place(parent: parent.id, shownName: node.shownName)] === node
            else { return nil }
            return Name(parent: parent, name: node.name, shownName: node.shownName)
        }
    }

    func node(_ id: UInt64) -> Node? { self.lock.withLock { self.nodes[id] } }

    func child(_ parent: Node, _ shownName: [UInt8]) -> Node? {
        self.lock.withLock { self.children[Place(parent: parent.id, shownName: shownName)] }
    }

    /// The node of this name, if it is still that file; the kernel knows it once more from now on.
    func adopt(
        _ parent: Node, _ shownName: [UInt8], _ name: [UInt8], number: UInt64, asked: UInt64, byInode: Bool,
        _ attributes: @autoclosure () -> Attributes
    ) -> Node {
        self.lock.withLock {
            let place = Place(parent: parent.id, shownName: shownName)
            let node: Node
            if byInode, let known = self.files[number] {
                node = known
                // A reply that was asked for before the node got its present number has the old one, and still means this
                // node.
            } else if let known = self.children[place], known.name == name,
                known.number == number || known.numbered > asked
            {
                node = known
            } else {
                self.lastID += 1
                node = Node(
                    id: self.lastID, number: number, isDirectory: name.last == UInt8(ascii: "/"), parent: parent,
                    name: name, shownName: shownName, attributes())
                self.nodes[node.id] = node
                if byInode { self.files[number] = node }
            }
            self.name(node, parent, shownName, name)
            node.lookups += 1
            return node
        }
    }

    func forget(_ id: UInt64, lookups: UInt64) {
        self.lock.withLock {
            guard let node = self.nodes[id], node !== self.root else { return }
            node.lookups -= min(lookups, node.lookups)
            guard node.lookups == 0 else { return }
            self.nodes[id] = nil
            self.removals[id] = nil
            // A newer node may stand for the file by now, and must stay.
            if self.files[node.number] === node { self.files[node.number] = nil }
            for alias in node.aliases { self.vacate(Place(parent: alias.parent.id, shownName: alias.shownName)) }
            self.unplace(node)
        }
    }

    /// Makes this the name by which the node is addressed.
    private func name(_ node: Node, _ parent: Node, _ shownName: [UInt8], _ name: [UInt8]) {
        let place = Place(parent: parent.id, shownName: shownName)
        if node.isDirectory { node.moved = nil }
        if self.children[place] === node, node.parent === parent, node.shownName == shownName { return }
        self.vacate(place)
        if let old = node.parent, self.children[Place(parent: old.id, shownName: node.shownName)] === node {
            if node.aliases.count < Self.maxAliases {
                node.aliases.append((old, node.shownName, node.name))
            } else {
                self.unplace(node)
            }
        }
        node.parent = parent
        node.shownName = shownName
        node.name = name
        self.children[place] = node
    }

    private func vacate(_ place: Place) {
        guard let node = self.children.removeValue(forKey: place) else { return }
        node.aliases.removeAll { $0.parent.id == place.parent && $0.shownName == place.shownName }
        guard node.parent?.id == place.parent, node.shownName == place.shownName, let next = node.aliases.popLast()
        else { return }
        node.parent = next.parent
        node.shownName = next.shownName
        node.name = next.name
    }

    func add(_ node: Node, to parent: Node, _ shownName: [UInt8], _ name: [UInt8]) {
        self.lock.withLock { self.name(node, parent, shownName, name) }
    }

    func remove(_ shownName: [UInt8], in parent: Node) {
        self.lock.withLock {
            self.vacate(Place(parent: parent.id, shownName: shownName))
            self.ticks += 1
            self.removals[parent.id] = self.ticks
        }
    }

    private func unplace(_ node: Node) {
        guard let parent = node.parent else { return }
        let place = Place(parent: parent.id, shownName: node.shownName)
        if self.children[place] === node { self.children[place] = nil }
    }

    /// The cluster knows the same file by another number now. With the node's lock, too: who has either may read it.
    func renumber(_ node: Node, _ number: UInt64) {
        self.lock.withLock {
            guard node.number != number else { return }
            self.ticks += 1
            node.numbered = self.ticks
            node.number = number
        }
    }

    /// All that somebody has open.
    var openNodes: [Node] { self.lock.withLock { Array(self.open.values) } }

    var openCount: Int { self.lock.withLock { self.open.count } }

    func setOpen(_ isOpen: Bool, _ node: Node) { self.lock.withLock { self.open[node.id] = isOpen ? node : nil } }

    /// The name is gone.
    func remove(_ node: Node) {
        self.lock.withLock {
            self.unplace(node)
            self.ticks += 1
            if let parent = node.parent { self.removals[parent.id] = self.ticks }
        }
    }

    /// Whether it is still what has its name, as far as this mount knows.
    func isNamed(_ node: Node) -> Bool {
        self.lock.withLock {
            guard node.moved == nil else { return true }
            guard let parent = node.parent else { return node === self.root }
            return self.children[Place(parent: parent.id, shownName: node.shownName)] === node
        }
    }

    /// Another mount has renamed the file, or a directory above it. Its open descriptors follow, and its old name is free.
    func follow(_ node: Node, to key: [UInt8]) {
        self.remove(node)
        self.lock.withLock { node.moved = (key, []) }
    }

    /// Another mount has renamed the directory, or one above it. What lies below it follows.
    func follow(_ directory: Node, to key: [UInt8], route: [UInt64]) {
        self.lock.withLock { directory.moved = (key, route) }
    }

    // MARK: The kernel's names

    func noteName(of directory: Node, keptUntil expiry: Nanoseconds) {
        self.lock.withLock { directory.nameExpiry = max(directory.nameExpiry, expiry) }
    }

    /// From then on the kernel looks up every part of the directory's path, as it is known now.
    func pathExpiry(of directory: Node) -> Nanoseconds {
        self.lock.withLock { sequence(first: directory) { $0.parent }.map(\.nameExpiry).max() ?? 0 }
    }

    // MARK: Paths

    func hasRemoved(from directory: Node, since tick: UInt64) -> Bool {
        self.lock.withLock { self.removals[directory.id] ?? 0 > tick }
    }

    /// Whether a node is the other one, or lies below it.
    func isWithin(_ node: Node, _ other: Node) -> Bool {
        self.lock.withLock { sequence(first: node) { $0.parent }.contains { $0 === other } }
    }

    func move(_ node: Node, to parent: Node, _ shownName: [UInt8], _ name: [UInt8]) {
        self.lock.withLock {
            self.unplace(node)
            self.ticks += 1
            if let old = node.parent { self.removals[old.id] = self.ticks }
            node.parent = parent
            node.shownName = shownName
            node.name = name
            self.children[Place(parent: parent.id, shownName: shownName)] = node
        }
    }

    /// The node's, as the space has it; the root's is empty.
    func key(of node: Node) -> [UInt8] { self.address(of: node).key }

    /// With its route.
    func address(of node: Node) -> InodeAddress {
        self.lock.withLock {
            var below: [Node] = []
            var top = node
            while top.moved == nil, let above = top.parent {
                below.append(top)
                top = above
            }
            var (key, route) = top.moved ?? ([], [])
            for step in below.reversed() {
                key += step.name
                if step.isDirectory { route.append(step.number) }
            }
            return InodeAddress(node.number, key: key, route: route)
        }
    }
}
