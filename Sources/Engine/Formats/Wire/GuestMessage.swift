package import Replication

/// What nodes say of a space that is on some of them. A *guest* serves it without a copy, by a *visit* to its leader.
public struct GuestMessage: Sendable, Equatable {
    package enum Body: Sendable, Equatable {
        /// Who leads? Answered by `leads`, or not at all.
        case seek
        /// The sender leads this term, and takes guests.
        case leads(Term)
        /// A visit begins. The guest has the replies of its stream `run` before `next`, and the notices up to `heard`.
        case visit(number: UInt64, term: Term, run: Run, next: UInt64, heard: LogPosition)
        /// The next bytes of a visit, either way, and how many of the other side's have come.
        case bytes(number: UInt64, offset: UInt64, received: UInt64, [UInt8])
        /// The sender has ended the visit, or knows nothing of it.
        case end(number: UInt64)
        /// By this version of the placement the sender is to have a copy, and its disk has nothing of an earlier one.
        case ready(version: UInt64)
        /// How far the sender's log goes, in a term that nobody leads: for whoever appoints without a copy of its own.
        case standing(term: Term, end: LogPosition)
        /// Whether the sender's states have reached its `max-memory`. Of the system group.
        case isFull(Bool)
        /// The most evictable bytes that a space may keep at the sender, and the bytes that no space has pinned. Of the system group.
        case memory(ceiling: UInt64, unpinned: UInt64)
        /// Which keys the sender has read lately (`EvictingState`).
        case hints([UInt8])
        /// The sender's disk. Of the system group, from `Feature.diskLevels` on.
        case disk(DiskLevel)
        /// Asks for `hasContents`, once the receiver holds all chunks that are named now in the spaces that the catalog has at this
        /// index. Of the system group; kinds 60 and 61.
        case askContents(ticket: UInt64, catalog: LogIndex)
        case hasContents(ticket: UInt64)
        /// Of the system group, from `Feature.clientService` on; kinds 62 and 63.
        case offer(ServiceOffer)
        case sighting(AddressSighting)
    }

    package var group: GroupID
    package var body: Body

    package init(_ group: GroupID, _ body: Body) {
        self.group = group
        self.body = body
    }
}

/// u8 kind, from 1 in the order of the cases, then the fields, each a u64; bytes go to the end.
extension GuestMessage.Body {
    func encode(into out: inout [UInt8]) {
        func put(_ kind: UInt8, _ fields: UInt64...) {
            out.append(kind)
            for field in fields { out.append(littleEndian: field) }
        }
        switch self {
        case .seek: put(1)
        case .leads(let term): put(2, term)
        case .visit(let number, let term, let run, let next, let heard):
            put(3, number, term, run, next, heard.term, heard.index)
        case .bytes(let number, let offset, let received, let bytes):
            put(4, number, offset, received)
            out.append(contentsOf: bytes)
        case .end(let number): put(5, number)
        case .ready(let version): put(6, version)
        case .standing(let term, let end): put(7, term, end.term, end.index)
        case .isFull(let isFull): put(8, isFull ? 1 : 0)
        case .memory(let ceiling, let unpinned): put(9, ceiling, unpinned)
        case .hints(let bytes):
            put(10)
            out.append(contentsOf: bytes)
        case .disk(let level):
            let room = level.room
            var flags: UInt64 = level.isFailing ? 1 : 0
            if level.isSlow { flags |= 2 }
            if level.hasFailed { flags |= 4 }
            put(11, UInt64(room.free), UInt64(room.total), UInt64(room.margin), flags)
        case .askContents(let ticket, let catalog): put(60, ticket, catalog)
        case .hasContents(let ticket): put(61, ticket)
        case .offer(let offer):
            put(62)
            offer.encode(into: &out)
        case .sighting(let sighting): put(63, sighting.holds ? 1 : 0, sighting.hearsHolder ? 1 : 0)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        func field() throws(MalformedBytes) -> UInt64 { try reader.read(UInt64.self) }
        switch try reader.read(UInt8.self) {
        case 1: self = .seek
        case 2: self = try .leads(field())
        case 3:
            self = try .visit(
                number: field(), term: field(), run: field(), next: field(),
                heard: LogPosition(term: field(), index: field()))
        case 4:
            self = try .bytes(
                number: field(), offset: field(), received: field(), Array(reader.take(reader.remaining)))
        case 5: self = try .end(number: field())
        case 6: self = try .ready(version: field())
        case 7: self = try .standing(term: field(), end: LogPosition(term: field(), index: field()))
        case 8: self = try .isFull(field() != 0)
        case 9: self = try .memory(ceiling: field(), unpinned: field())
        case 10: self = try .hints(Array(reader.take(reader.remaining)))
        case 11:
            let room = try DiskRoom(
                free: Int(clamping: field()), total: Int(clamping: field()), wantedMargin: Int(clamping: field()))
            let flags = try field()
            func has(_ flag: UInt64) -> Bool { flags & flag != 0 }
            self = .disk(DiskLevel(room: room, isFailing: has(1), isSlow: has(2), hasFailed: has(4)))
        case 60: self = try .askContents(ticket: field(), catalog: field())
        case 61: self = try .hasContents(ticket: field())
        case 62: self = try .offer(ServiceOffer(&reader))
        case 63: self = try .sighting(AddressSighting(holds: field() != 0, hearsHolder: field() != 0))
        default: throw MalformedBytes("a guest's message of unknown kind")
        }
    }
}
