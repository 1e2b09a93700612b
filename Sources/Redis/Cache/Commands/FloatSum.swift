internal import CArithmetic
internal import CKintsugi

extension CacheMachine {
    /// What INCRBYFLOAT and HINCRBYFLOAT store, written to `out`, which has 5,120 bytes.
    /// - Returns: its length; 0 where the sum is not finite; -1 and -2 where `old` or `delta` is not a number.
    func addFloats(
        _ old: UnsafeRawBufferPointer, _ delta: UnsafeRawBufferPointer, into out: UnsafeMutableRawBufferPointer
    ) -> Int {
        let add = self.isBeforeVersion7 ? kintsugi_add_float_text : kintsugi_add_extended_text
        return Int(
            add(
                old.baseAddress?.assumingMemoryBound(to: CChar.self), old.count,
                delta.baseAddress?.assumingMemoryBound(to: CChar.self), delta.count,
                out.baseAddress?.assumingMemoryBound(to: CChar.self), out.count))
    }
}
