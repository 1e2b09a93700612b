import Archiving
import NodeCore
import Replication

/// One search of the uploader for a common moment, with the real `findMoment` and the nodes' real holds.
///
/// That function waits for each answer, which no simulated process can. So it is run again after each step, on the answers so
/// far, and the first request that it makes beyond those is the next step.
final class SimulatedMomentSearch {
    private enum Request {
        case ends([StreamID])
        case hold([StreamID])
        case release
    }

    private struct Answer {
        var ends: [StreamEnd] = []
        var held: [StreamID] = []
    }

    private struct Script: MomentNodes {
        var answers: ArraySlice<Answer>
        var unanswered: Request?

        mutating func ends(of streams: [StreamID]) -> [StreamEnd] { self.answer(to: .ends(streams)).ends }

        mutating func hold(_ streams: [StreamID]) { _ = self.answer(to: .hold(streams)) }

        mutating func release() -> Set<StreamID> {
            let claims = Dictionary(grouping: self.answer(to: .release).held) { $0 }
            return Set(claims.filter { $0.value.count == 1 }.keys)
        }

        private mutating func answer(to request: Request) -> Answer {
            if let answer = self.answers.popFirst() { return answer }
            self.unanswered = self.unanswered ?? request
            return Answer()
        }
    }

    private let uploader: SimulatedUploader
    private let streams: [StreamID]
    private let mayHold: Bool
    private let token: UInt64
    /// A node that fails is not asked again.
    private var nodes: [SimulatedNode]
    private var answers: [Answer] = []

    init(by uploader: SimulatedUploader, mayHold: Bool) {
        self.uploader = uploader
        self.streams = uploader.uploader.streamsOfMoment
        self.mayHold = mayHold
        self.token = uploader.archive.random.next()
        self.nodes = uploader.world.present
    }

    func run(done: @escaping ([StreamEnd]?) -> Void) {
        var script = Script(answers: self.answers[...], unanswered: nil)
        let moment = script.findMoment(of: self.streams, mayHold: self.mayHold)
        guard let request = script.unanswered else { return done(moment) }
        self.put(request, to: self.nodes[...], gathering: Answer()) { answer in
            self.answers.append(answer)
            self.run(done: done)
        }
    }

    /// Asks one node after another.
    private func put(
        _ request: Request, to nodes: ArraySlice<SimulatedNode>, gathering gathered: Answer,
        done: @escaping (Answer) -> Void
    ) {
        guard let node = nodes.first else { return done(gathered) }
        self.uploader.ask(node) { node in
            self.answer(request, at: node.core!)
        } done: { answer in
            if answer == nil { self.nodes.removeAll { $0 === node } }
            var gathered = gathered
            gathered.ends += answer?.ends ?? []
            gathered.held += answer?.held ?? []
            self.put(request, to: nodes.dropFirst(), gathering: gathered, done: done)
        }
    }

    private func answer(_ request: Request, at core: NodeCore) -> Answer? {
        guard core.hasAgreed(on: .commonMoments) else { return nil }
        switch request {
        case .ends(let streams):
            return Answer(ends: ArchiveFeed(core).ends(of: streams))
        case .hold(let streams):
            let isPlanted = self.uploader.world.options.bug == .holdsNoWrites
            _ = core.desk.holds.begin(WriteHold(self.token, of: isPlanted ? [] : streams, for: WriteHold.brief))
            return Answer()
        case .release:
            let held = core.desk.holds.release(self.token)
            guard self.uploader.world.options.bug == .holdsNoWrites else { return Answer(held: held) }
            return Answer(held: ArchiveFeed(core).ends(of: self.streams).map(\.stream))
        }
    }
}
