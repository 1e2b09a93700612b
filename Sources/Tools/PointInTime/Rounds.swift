/// Divides work into rounds, each of which reads the batches once. A round's states are in memory together.
///
/// - Parameter clashes: whether two items cannot be in one round.
func rounds<Item>(of items: [Item], bytes: (Item) -> Int, clashes: (Item, Item) -> Bool = { _, _ in false }) -> [[Item]]
{
    let maxBytes = 256 << 20
    var rounds: [(items: [Item], bytes: Int)] = []
    for item in items {
        let size = bytes(item)
        if let at = rounds.firstIndex(where: { $0.bytes + size <= maxBytes && !$0.items.contains { clashes($0, item) } }
        ) {
            rounds[at].items.append(item)
            rounds[at].bytes += size
        } else {
            rounds.append(([item], size))
        }
    }
    return rounds.map(\.items)
}
