/// What a shard of a sharded cache does differently. It checks each command itself, whatever map its sender had.
extension CacheMachine {
    static let notHere: StaticString = "NOTHERE nothing was written: this shard does not serve the key's slot"
    static let outsideSlot: StaticString =
        "CROSSSLOT a script in a sharded cache may use only the slot of the keys that it declares"

    func serves(_ command: UnsafeRawBufferPointer) -> Bool {
        guard let own = self.slots, let used = SlotUse(of: command).slots else { return true }
        return own.contains(used.lowerBound) && own.contains(used.upperBound)
    }

    /// Of the script whose arguments are loaded.
    var declaredSlot: Int? {
        guard self.slots != nil, self.arguments.count > 2, integer(self.arguments[1]) ?? 0 > 0 else { return nil }
        return HashSlot.of(self.arguments[2])
    }

    /// Another slot of the same shard is refused too, so a script works with any number of shards.
    func allows(_ call: UnsafeRawBufferPointer, inScriptOf slot: Int?) -> Bool {
        guard self.slots != nil else { return true }
        let use = SlotUse(of: call)
        return !use.isCrossing && (use.slots == nil || use.slots?.lowerBound == slot)
    }

    /// This shard's part of the cache's quota. The parts add up to the whole.
    var ownQuota: Int? {
        guard let quota = self.eviction.quota, let slots else { return self.eviction.quota }
        func part(below slot: Int) -> Int {
            quota / HashSlot.count * slot + quota % HashSlot.count * slot / HashSlot.count
        }
        return max(1, part(below: slots.upperBound) - part(below: slots.lowerBound))
    }
}
