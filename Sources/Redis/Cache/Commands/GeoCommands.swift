internal import CKintsugi
import Replication

extension CommandTable {
    static let geography: [CommandSpec] = [
        CommandSpec(.geoadd, "geoadd", -5, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.geodist, "geodist", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.geohash, "geohash", -2, .read, keys: (1, 1, 1)),
        CommandSpec(.geopos, "geopos", -2, .read, keys: (1, 1, 1)),
        CommandSpec(.georadius, "georadius", -6, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.georadiusRO, "georadius_ro", -6, .read, keys: (1, 1, 1)),
        CommandSpec(.georadiusbymember, "georadiusbymember", -5, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.georadiusbymemberRO, "georadiusbymember_ro", -5, .read, keys: (1, 1, 1)),
        CommandSpec(.geosearch, "geosearch", -7, .read, keys: (1, 1, 1)),
        CommandSpec(.geosearchstore, "geosearchstore", -8, .write, grows: true, keys: (1, 2, 1)),
    ]
}

/// Places in sorted sets. Texts and corner cases as in Redis 7.0.15. GEORADIUS without STORE its client's node asks as
/// GEORADIUS_RO.
extension CacheMachine {
    // MARK: Words

    private func double(at position: Int, _ text: StaticString = "ERR value is not a valid float") throws(CommandError)
        -> Double
    {
        guard let value = Score.parse(self.arguments[position]) else { throw CommandError(text) }
        return value
    }

    private static func text(_ value: Double, digits: Int32) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 512) { buffer, count in
            count = buffer.withMemoryRebound(to: CChar.self) {
                Int(kintsugi_print_fixed(value, digits, $0.baseAddress!, $0.count))
            }
        }
    }

    private func place(at position: Int) throws(CommandError) -> Place {
        let place = Place(longitude: try self.double(at: position), latitude: try self.double(at: position + 1))
        guard place.isOnMap else {
            throw CommandError(
                Array("ERR invalid longitude,latitude pair ".utf8) + Self.text(place.longitude, digits: 6)
                    + Array(",".utf8) + Self.text(place.latitude, digits: 6))
        }
        return place
    }

    /// In metres.
    private func unit(at position: Int) throws(CommandError) -> Double {
        if self.isWord(at: position, "m") { return 1 }
        if self.isWord(at: position, "km") { return 1000 }
        if self.isWord(at: position, "ft") { return 0.3048 }
        if self.isWord(at: position, "mi") { return 1609.34 }
        throw CommandError("ERR unsupported unit provided. please use M, KM, FT, MI")
    }

    // MARK: Places of members

    func geoadd(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        var first = 1
        var (nx, xx) = (false, false)
        while first < self.arguments.count {
            if self.isWord(at: first, "nx") {
                nx = true
            } else if self.isWord(at: first, "xx") {
                xx = true
            } else if !self.isWord(at: first, "ch") {
                break
            }
            first += 1
        }
        guard (self.arguments.count - first) % 3 == 0, !(nx && xx) else { throw .syntax }
        var scores: [UInt8] = []
        var ends: [Int] = []
        for at in stride(from: first, to: self.arguments.count, by: 3) {
            scores += "\(Int64(try self.place(at: at).cell(steps: Place.steps).bits))".utf8
            ends.append(scores.count)
        }
        self.repeatsLookups(ends.count)
        // From here on it is a ZADD.
        let texts = UnsafeMutableRawBufferPointer.allocate(byteCount: scores.count, alignment: 1)
        texts.copyBytes(from: scores)
        let given = self.arguments
        defer {
            self.arguments = given
            texts.deallocate()
        }
        self.arguments.removeSubrange(first...)
        var start = 0
        for (at, end) in ends.enumerated() {
            self.arguments.append(UnsafeRawBufferPointer(rebasing: texts[start..<end]))
            self.arguments.append(given[first + 3 * at + 2])
            start = end
        }
        return try self.zadd(increments: false, &reply)
    }

    func geopos(_ reply: inout ReplyBuffer) throws(CommandError) {
        let set = try self.aggregate(self.arguments[0], .sortedSet)
        reply.array(self.arguments.count - 1)
        for member in self.arguments.dropFirst() {
            guard let score = set.flatMap({ self.score(of: member, in: $0) }) else {
                reply.nullArray()
                continue
            }
            self.write(Place(score: score), to: &reply)
        }
    }

    private func write(_ place: Place, to reply: inout ReplyBuffer) {
        reply.array(2)
        for value in [place.longitude, place.latitude] {
            var text = Self.text(value, digits: 17)
            while text.last == 0x30 { text.removeLast() }
            if text.last == 0x2e { text.removeLast() }
            reply.double(text)
        }
    }

    /// As geohash.org has them: other ends of the map, eleven letters.
    func geohash(_ reply: inout ReplyBuffer) throws(CommandError) {
        let letters = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)
        let set = try self.aggregate(self.arguments[0], .sortedSet)
        reply.array(self.arguments.count - 1)
        for member in self.arguments.dropFirst() {
            guard let score = set.flatMap({ self.score(of: member, in: $0) }) else {
                reply.null()
                continue
            }
            let bits = Place(score: score).cell(steps: Place.steps, -180...180, -90...90).bits
            reply.bulk((1...10).map { letters[Int(bits >> UInt64(52 - 5 * $0) & 31)] } + [letters[0]])
        }
    }

    func geodist(_ reply: inout ReplyBuffer) throws(CommandError) {
        let unit = self.arguments.count == 4 ? try self.unit(at: 3) : 1
        guard self.arguments.count <= 4 else { throw .syntax }
        guard let set = try self.aggregate(self.arguments[0], .sortedSet),
            let from = self.score(of: self.arguments[1], in: set), let to = self.score(of: self.arguments[2], in: set)
        else { return reply.null() }
        reply.bulk(Self.distanceText(Place(score: from).distance(to: Place(score: to)) / unit))
    }

    /// With four digits after the point.
    private static func distanceText(_ distance: Double) -> [UInt8] {
        let parts = Int64((distance * 10_000).rounded(.toNearestOrEven))
        return Array("\(parts / 10_000).".utf8) + "\(10_000 + parts % 10_000)".utf8.dropFirst()
    }

    // MARK: Searches

    enum GeoSearch { case around, aroundMember, search, searchStore }

    private struct SearchOptions {
        var center: Place?
        /// Of a circle; of a box, half of its diagonal.
        var radius: Double?
        var box: (width: Double, height: Double)?
        var unit = 1.0
        var isReversed: Bool?
        var count = 0
        var takesAny = false
        var hasDistance = false
        var hasHash = false
        var hasPlace = false
        var target: UnsafeRawBufferPointer?
        var storesDistance = false
    }

    private struct Found {
        var member: [UInt8]
        var score: Double
        var place: Place
        var distance: Double
    }

    func geosearch(
        _ kind: GeoSearch, isReadOnly: Bool, name: StaticString, _ reply: inout ReplyBuffer
    ) throws(CommandError) {
        let isSearch = kind == .search || kind == .searchStore
        let set = try self.aggregate(self.arguments[kind == .searchStore ? 1 : 0], .sortedSet)
        var options = SearchOptions()
        var first = kind == .searchStore ? 2 : 1
        if kind == .searchStore { options.target = self.arguments[0] }
        if !isSearch {
            // Of a set that is not there the member's place and the radius are not looked at.
            if kind == .around || set != nil {
                options.center = kind == .around ? try self.place(at: 1) : try self.place(of: 1, in: set)
                try self.readRadius(at: kind == .around ? 3 : 2, &options)
            }
            first = kind == .around ? 5 : 4
        }
        try self.readOptions(of: kind, from: first, set, isReadOnly: isReadOnly, &options)
        if options.target != nil, options.hasDistance || options.hasHash || options.hasPlace {
            let who = kind == .searchStore ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
            throw CommandError("ERR \(who) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        if isSearch, options.center == nil {
            throw CommandError("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for \(name)")
        }
        if isSearch, options.radius == nil {
            throw CommandError("ERR exactly one of BYRADIUS and BYBOX can be specified for \(name)")
        }
        if options.takesAny, options.count == 0 {
            throw CommandError("ERR the ANY argument requires COUNT argument")
        }
        var found: [Found] = []
        if let set, let center = options.center {
            found = self.places(in: set, around: center, options)
            if let isReversed = options.isReversed ?? (options.count > 0 && !options.takesAny ? false : nil) {
                found.sort { isReversed ? $0.distance > $1.distance : $0.distance < $1.distance }
            }
            if options.count > 0 { found = Array(found.prefix(options.count)) }
        }
        if let target = options.target {
            self.store(found, at: target, options, &reply)
        } else {
            self.answer(found, options, &reply)
        }
    }

    private func place(of position: Int, in set: Aggregate?) throws(CommandError) -> Place {
        // A set that is not there: an answer comes all the same, once the other words are right.
        guard let set else { return Place(longitude: 0, latitude: 0) }
        guard let score = self.score(of: self.arguments[position], in: set) else {
            throw CommandError("ERR could not decode requested zset member")
        }
        return Place(score: score)
    }

    private func readRadius(at position: Int, _ options: inout SearchOptions) throws(CommandError) {
        let radius = try self.double(at: position, "ERR need numeric radius")
        guard radius >= 0 else { throw CommandError("ERR radius cannot be negative") }
        options.unit = try self.unit(at: position + 1)
        options.radius = radius * options.unit
    }

    private func readBox(at position: Int, _ options: inout SearchOptions) throws(CommandError) {
        let width = try self.double(at: position, "ERR need numeric width")
        let height = try self.double(at: position + 1, "ERR need numeric height")
        guard width >= 0, height >= 0 else { throw CommandError("ERR height or width cannot be negative") }
        options.unit = try self.unit(at: position + 2)
        options.box = (width * options.unit, height * options.unit)
        options.radius = (width / 2 * (width / 2) + height / 2 * (height / 2)).squareRoot() * options.unit
    }

    private func readOptions(
        of kind: GeoSearch, from first: Int, _ set: Aggregate?, isReadOnly: Bool, _ options: inout SearchOptions
    ) throws(CommandError) {
        let isSearch = kind == .search || kind == .searchStore
        var (isAtMember, isAtPlace) = (false, false)
        var at = first
        while at < self.arguments.count {
            let left = self.arguments.count - at - 1
            if self.isWord(at: at, "withdist") {
                options.hasDistance = true
            } else if self.isWord(at: at, "withhash") {
                options.hasHash = true
            } else if self.isWord(at: at, "withcoord") {
                options.hasPlace = true
            } else if self.isWord(at: at, "any") {
                options.takesAny = true
            } else if self.isWord(at: at, "asc") {
                options.isReversed = false
            } else if self.isWord(at: at, "desc") {
                options.isReversed = true
            } else if self.isWord(at: at, "count"), left >= 1 {
                let count = try self.number(at: at + 1)
                guard count > 0 else { throw CommandError("ERR COUNT must be > 0") }
                options.count = Int(count)
                at += 1
            } else if !isSearch, !isReadOnly, left >= 1,
                self.isWord(at: at, "store") || self.isWord(at: at, "storedist")
            {
                options.storesDistance = self.isWord(at: at, "storedist")
                options.target = self.arguments[at + 1]
                at += 1
            } else if kind == .searchStore, self.isWord(at: at, "storedist") {
                options.storesDistance = true
            } else if isSearch, !isAtPlace, left >= 1, self.isWord(at: at, "frommember") {
                options.center = try self.place(of: at + 1, in: set)
                isAtMember = true
                at += 1
            } else if isSearch, !isAtMember, left >= 2, self.isWord(at: at, "fromlonlat") {
                options.center = try self.place(at: at + 1)
                isAtPlace = true
                at += 2
            } else if isSearch, options.box == nil, left >= 2, self.isWord(at: at, "byradius") {
                try self.readRadius(at: at + 1, &options)
                at += 2
            } else if isSearch, options.radius == nil || options.box != nil, left >= 3, self.isWord(at: at, "bybox") {
                try self.readBox(at: at + 1, &options)
                at += 3
            } else {
                throw .syntax
            }
            at += 1
        }
    }

    /// In the order of the cells that Redis looks at.
    private func places(in set: Aggregate, around center: Place, _ options: SearchOptions) -> [Found] {
        var found: [Found] = []
        let limit = options.takesAny ? options.count : .max
        for cell in Self.cells(around: center, options.radius ?? 0, options.box) {
            guard found.count < limit else { break }
            func position(_ score: Double) -> Int {
                withUnsafeBytes(of: Score.word(score).bigEndian) { set.first.find($0).position }
            }
            let (from, to) = (position(cell.scores.lowerBound), position(cell.scores.upperBound))
            set.first.walk(from..<max(from, to)) { element, _ in
                self.budget -= Work.key
                let score = Score.read(element.key)
                let place = Place(score: score)
                let distance = center.distance(to: place)
                let isIn =
                    options.box.map { center.hasInBox(place, width: $0.width, height: $0.height) }
                    ?? !(distance > options.radius ?? 0)
                if isIn {
                    found.append(
                        Found(
                            member: Array(self.member(of: element)), score: score, place: place, distance: distance))
                }
                return found.count < limit
            }
        }
        return found
    }

    /// Up to nine that cover a circle, or a box of this half diagonal: the one that the centre is in, and those around it that
    /// the circle reaches.
    private static func cells(around center: Place, _ radius: Double, _ box: (width: Double, height: Double)?) -> [Cell]
    {
        let (width, height) = box.map { ($0.width / 2, $0.height / 2) } ?? (radius, radius)
        let up = Place.degrees(ofMetres: height)
        // Towards the pole a degree of longitude is shorter.
        let widest = center.latitude < 0 ? center.latitude - up : center.latitude + up
        let aside = Place.degrees(ofMetres: width) / Place.cosine(ofDegrees: widest)
        let (south, north) = (center.latitude - up, center.latitude + up)
        let (west, east) = (center.longitude - aside, center.longitude + aside)
        var steps = Self.steps(ofRadius: radius, latitude: center.latitude)
        var cell = center.cell(steps: steps)
        let isShort =
            cell.neighbour(east: 0, north: 1).latitudes.upperBound < north
            || cell.neighbour(east: 0, north: -1).latitudes.lowerBound > south
            || cell.neighbour(east: 1, north: 0).longitudes.upperBound < east
            || cell.neighbour(east: -1, north: 0).longitudes.lowerBound > west
        if steps > 1, isShort {
            steps -= 1
            cell = center.cell(steps: steps)
        }
        let around = [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)]
        var cells: [Cell] = []
        for (x, y) in around {
            if steps >= 2 {
                if y < 0 && cell.latitudes.lowerBound < south || y > 0 && cell.latitudes.upperBound > north { continue }
                if x < 0 && cell.longitudes.lowerBound < west || x > 0 && cell.longitudes.upperBound > east { continue }
            }
            let next = cell.neighbour(east: x, north: y)
            // Of few cells several neighbours are the same.
            if !cells.contains(next) { cells.append(next) }
        }
        return cells
    }

    private static func steps(ofRadius radius: Double, latitude: Double) -> Int {
        guard radius > 0 else { return Place.steps }
        var steps = -1
        var metres = radius
        while metres < 20_037_726.37, steps <= Place.steps + 2 {
            metres *= 2
            steps += 1
        }
        if abs(latitude) > 66 { steps -= 1 }
        if abs(latitude) > 80 { steps -= 1 }
        return min(max(1, steps), Place.steps)
    }

    private func store(
        _ found: [Found], at target: UnsafeRawBufferPointer, _ options: SearchOptions, _ reply: inout ReplyBuffer
    ) {
        var result = Aggregate(.packedSortedSet)
        for place in found {
            let score = options.storesDistance ? place.distance / options.unit : place.score
            place.member.withUnsafeBytes { self.put($0, score, old: nil, into: &result) }
        }
        self.store(result, at: target)
        reply.integer(Int64(found.count))
    }

    private func answer(_ found: [Found], _ options: SearchOptions, _ reply: inout ReplyBuffer) {
        let parts = [options.hasDistance, options.hasHash, options.hasPlace].filter { $0 }.count
        reply.array(found.count)
        for place in found {
            if parts > 0 { reply.array(parts + 1) }
            reply.bulk(place.member)
            if options.hasDistance { reply.bulk(Self.distanceText(place.distance / options.unit)) }
            if options.hasHash { reply.integer(Int64(place.score)) }
            if options.hasPlace { self.write(place.place, to: &reply) }
            guard reply.bytes.count - self.long.start <= Self.maxReplyBytes else { return self.refuseReply(&reply) }
        }
    }
}
