import AdminAPI
import Locking
import PostgresFailover
import Replication
import Testing

@testable import StockPostgres

struct SpaceChangeRaceTests {
    private func alter(_ space: ScriptedSpace) -> AdminError? {
        var settings = SpaceSettings()
        (settings.parameters, settings.extensions) = (["work_mem=8MB"], ["hstore"])
        return SpaceChange(space: space, settings: settings, nodes: 3).run(isNew: false)
    }

    @Test func afterAFailoverOnlyAnInstalledExtensionIsRecordedAndARepeatSucceeds() {
        var failures = 0
        ScriptedSpace.atEachStep({ $0.failOver(to: 2) }) { space, _ in
            if let error = self.alter(space) {
                failures += 1
                #expect(error.kind == .timedOut && space.record.specification?.extensions == [])
                #expect(self.alter(space) == nil)
            }
            #expect(space.hasCommitted && space.record.specification?.extensions == ["hstore"])
            #expect(space.record.specification?.settings == ["work_mem": "8MB"])
        }
        #expect(failures > 0)
    }

    @Test func aChangeThroughAnotherNodeIsNotOverwritten() {
        ScriptedSpace.atEachStep({ space in
            var other = space.record.specification!
            other.maxLagBytes = 77
            space.apply(.alter(from: space.record.specification!, to: other))
        }) { space, isHit in
            #expect((self.alter(space) != nil) == isHit)
            #expect((space.record.specification?.maxLagBytes == 77) == isHit)
        }
    }

    @Test func aDropEndsItAtOnce() {
        ScriptedSpace.atEachStep({ space in space.shared.quietly { $0.isEnded = true } }) { space, isHit in
            #expect((self.alter(space) != nil) == isHit)
            #expect(space.now.nanoseconds < .seconds(1))
        }
    }

    @Test(arguments: ["out of memory", "another problem"])
    func anEarlierProblemNeitherKeepsBadSettingsNorRefusesGoodOnes(problem: String) {
        for isBad in [true, false] {
            let space = ScriptedSpace()
            space.fragile = isBad ? [3] : []
            space.report(3) { $0.problem = problem }
            #expect((self.alter(space) != nil) == isBad)
            #expect(space.record.specification?.settings.isEmpty == isBad)
        }
    }

    @Test func settingsThatACopyCannotStartWithAreTakenBack() {
        ScriptedSpace.atEachStep({ $0.failOver(to: 2) }) { space, _ in
            space.fragile = [3]
            #expect(self.alter(space) != nil)
            #expect(space.record.specification?.settings == [:] && !space.hasCommitted)
        }
    }
}
