/// What the clocks of a place show.
package enum Zone: Sendable {
    /// Seconds east of Greenwich.
    case fixed(Int64)
    case file(ZoneFile)

    package static let utc = Zone.fixed(0)

    package init(_ file: ZoneFile) { self = file.constantOffset.map { .fixed($0) } ?? .file(file) }

    package var isUTC: Bool { if case .fixed(0) = self { true } else { false } }

    private static func seconds(_ moment: Moment) -> Int64 {
        Moment.floor(moment.microseconds + Moment.epoch, 1_000_000)
    }

    /// Seconds to add to a moment for what the clocks show.
    package func offset(at moment: Moment) -> Int64 {
        switch self {
        case .fixed(let offset): offset
        case .file(let file): file.offset(at: Self.seconds(moment)).seconds
        }
    }

    /// What the clocks' time is called: `CEST`.
    private func name(at moment: Moment) -> String {
        if case .file(let file) = self { return file.offset(at: Self.seconds(moment)).name }
        return self.isUTC ? "UTC" : Self.text(ofOffset: self.offset(at: moment))
    }

    package func local(_ moment: Moment) -> Moment {
        Moment(microseconds: moment.microseconds + self.offset(at: moment) * 1_000_000)
    }

    /// When the clocks show it.
    package func moment(ofLocal local: Moment) -> Moment {
        let offset =
            switch self {
            case .fixed(let offset): offset
            case .file(let file): file.offset(ofLocal: Self.seconds(local))
            }
        return Moment(microseconds: local.microseconds - offset * 1_000_000)
    }

    /// As PostgreSQL shows a moment: `2024-07-31 12:00:00+02`.
    package func text(of moment: Moment) -> String {
        self.local(moment).timestamp + Self.text(ofOffset: self.offset(at: moment))
    }

    /// `+02`, `-03:30`.
    package static func text(ofOffset offset: Int64) -> String {
        let parts = [offset.magnitude / 3600, offset.magnitude / 60 % 60, offset.magnitude % 60]
        let count = parts[2] > 0 ? 3 : parts[1] > 0 ? 2 : 1
        return (offset < 0 ? "-" : "+")
            + parts.prefix(count).map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: ":")
    }

    /// A field of a moment as the clocks show it, as `extract` gives it.
    package func field(_ name: String, of moment: Moment) -> Double? {
        let offset = self.offset(at: moment)
        return switch name.lowercased() {
        case "epoch": moment.field(name)
        case "timezone": Double(offset)
        case "timezone_hour": Double(offset / 3600)
        case "timezone_minute": Double(offset / 60 % 60)
        default: self.local(moment).field(name)
        }
    }

    /// As `to_char` has it.
    package func text(of moment: Moment, _ pattern: String) -> String {
        TimePattern.text(
            pattern, zone: (self.name(at: moment), Self.text(ofOffset: self.offset(at: moment))),
            self.local(moment).field)
    }

    /// The beginning of the unit in which the clocks show a moment; nil for a unit that PostgreSQL does not know.
    package func truncated(_ moment: Moment, to unit: String) -> Moment? {
        guard let start = self.local(moment).truncated(to: unit) else { return nil }
        // An hour that the clocks show twice begins twice.
        let isWithinDay = ["microseconds", "milliseconds", "second", "minute", "hour"].contains(unit.lowercased())
        return isWithinDay
            ? Moment(microseconds: start.microseconds - self.offset(at: moment) * 1_000_000)
            : self.moment(ofLocal: start)
    }

    /// Months and days by the calendar of the place, whatever its clocks do meanwhile; hours as they pass.
    package func adding(_ interval: Interval, to moment: Moment, times factor: Int64) -> Moment? {
        var sum = moment
        if interval.months != 0 || interval.days != 0 {
            let dates = Interval(months: interval.months, days: interval.days, microseconds: 0)
            guard let local = self.local(moment).adding(dates, times: factor) else { return nil }
            sum = self.moment(ofLocal: local)
        }
        return sum.adding(Interval(months: 0, days: 0, microseconds: interval.microseconds), times: factor)
    }
}
