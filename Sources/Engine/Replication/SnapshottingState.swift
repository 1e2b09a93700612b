/// A state that can keep an earlier version of itself under a label, as a bucket does.
///
/// Its leader takes such a snapshot by a decision, which overtakes the clients' writes that it holds.
package protocol SnapshottingState: StateMachine {
    func commandToSnapshot(as label: String) -> [UInt8]
}
