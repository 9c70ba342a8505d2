use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use crate::error::{Error, Place};
use crate::event::{
    Checksum, CompressedQuery, CompressedRows, Event, EventBody, FormatDescription, GtidEvent, GtidList, Heartbeat,
    IntVar, MariaGtidEvent, PostHeaders, PreviousGtids, Query, Rand, Rotate, RowsEvent, StartEncryption, TableMap,
    TransactionPayload, UserVar, XaPrepare, file_name,
};
use crate::header::{EventHeader, EventType};
use crate::table::metadata::Dialect;

/// Options for decoding a binlog file or stream.
#[derive(Clone, Copy, Debug)]
pub struct DecoderOptions {
    /// The maximum event size in bytes. The server's own limit is 1 GiB.
    pub max_event: usize,
    /// The checksum algorithm negotiated for a stream (`@source_binlog_checksum`). It applies to the first artificial
    /// ROTATE event, which arrives before any FORMAT_DESCRIPTION. With `None`, that event counts as having a checksum
    /// if it ends with its own CRC32. Not needed for files.
    pub stream_checksum: Option<Checksum>,
}

impl Default for DecoderOptions {
    fn default() -> Self {
        Self { max_event: 1 << 30, stream_checksum: None }
    }
}

/// Decodes raw bytes into [`Event`]s. It remembers only the binlog's format (the checksum algorithm and legacy
/// layouts). The caller must keep track of table maps and open compressed events, or use
/// [`BinlogReader`](crate::BinlogReader), which does both.
///
/// If the binlog has checksums, the CRC32 of every event is verified.
#[derive(Clone, Debug)]
pub struct EventDecoder {
    max_event: usize,
    /// `None` until the options or a FORMAT_DESCRIPTION state it.
    checksum: Option<Checksum>,
    post_headers: PostHeaders,
    extra_header: u8,
    dialect: Dialect,
    /// An unused hasher to clone, because creating one repeats the CPU feature detection.
    crc: crc32fast::Hasher,
}

const CRC_LEN: usize = 4;

impl EventDecoder {
    /// A decoder at the start of a file or a stream.
    #[must_use]
    pub fn new(options: DecoderOptions) -> Self {
        Self {
            max_event: options.max_event,
            checksum: options.stream_checksum,
            post_headers: PostHeaders::default(),
            extra_header: 0,
            dialect: Dialect::MySql,
            crc: crc32fast::Hasher::new(),
        }
    }

    /// Decodes one event. `raw` must be exactly one event: header, body and checksum.
    pub fn decode<'a>(&mut self, raw: &'a [u8]) -> Result<Event<'a>, Error> {
        let (header, place) = self.header(raw)?;
        if header.event_type == EventType::FORMAT_DESCRIPTION {
            return self.format_description(header, place, raw);
        }
        let body = match self.checksum_of(raw) {
            Checksum::None => raw.get(EventHeader::LEN..),
            Checksum::Crc32 => Some(self.checked_body(raw, raw, &[], place)?),
        };
        self.event(header, body.unwrap_or_default(), place)
    }

    /// Decodes an event that [`decode`](Self::decode) has already accepted, without verifying its checksum again. Use
    /// this for a large [`TransactionPayload`] that is read in several steps.
    pub fn decode_again<'a>(&self, raw: &'a [u8]) -> Result<Event<'a>, Error> {
        let (header, place) = self.header(raw)?;
        let crc = if self.checksum_of(raw) == Checksum::Crc32 { CRC_LEN } else { 0 };
        let body = raw.get(EventHeader::LEN..raw.len().saturating_sub(crc)).unwrap_or_default();
        self.event(header, body, place)
    }

    /// Decodes an event from inside a [`TransactionPayload`]. Such events have no checksum.
    pub fn decode_inner<'a>(&self, raw: &'a [u8]) -> Result<Event<'a>, Error> {
        let (header, place) = self.header(raw)?;
        match header.event_type {
            EventType::FORMAT_DESCRIPTION | EventType::ROTATE | EventType::TRANSACTION_PAYLOAD => {
                let e = Reader::new(&[])
                    .error("type of an event inside a payload", ParseErrorKind::BadTag(header.event_type.0));
                Err(place.malformed(e))
            }
            _ => self.event(header, raw.get(EventHeader::LEN..).unwrap_or_default(), place),
        }
    }

    #[inline(always)]
    fn checksum_of(&self, raw: &[u8]) -> Checksum {
        self.checksum.unwrap_or_else(|| detect_checksum(raw))
    }

    #[inline(always)]
    fn header(&self, raw: &[u8]) -> Result<(EventHeader, Place), Error> {
        if raw.len() > self.max_event {
            return Err(Error::limit("an event", self.max_event as u64));
        }
        let end = u32::try_from(raw.len()).unwrap_or(u32::MAX);
        let none = Place { event: EventType(0), log_pos: 0, end };
        let header = EventHeader::parse(&mut Reader::new(raw)).map_err(|e| none.malformed(e))?;
        let place = Place { event: header.event_type, log_pos: header.log_pos, end };
        if header.length != end {
            let left = raw.len().saturating_sub(9);
            return Err(place.malformed(ParseError::new("event length", ParseErrorKind::BadLength, left)));
        }
        Ok((header, place))
    }

    fn format_description<'a>(&mut self, header: EventHeader, place: Place, raw: &'a [u8]) -> Result<Event<'a>, Error> {
        let body = raw.get(EventHeader::LEN..).unwrap_or_default();
        let fde = FormatDescription::parse(Reader::new(body)).map_err(|e| place.malformed(e))?;
        if fde.checksum == Checksum::Crc32 {
            // The server computes this CRC without the IN_USE flag.
            let flags = header.flags & !EventHeader::IN_USE;
            self.checked_body(raw, raw.get(EventHeader::LEN..).unwrap_or_default(), &fde_header(raw, flags), place)?;
        }
        self.checksum = Some(fde.checksum);
        self.post_headers = fde.post_headers;
        self.extra_header = fde.extra_header;
        self.dialect = fde.dialect();
        Ok(Event { header, body: EventBody::FormatDescription(fde) })
    }

    /// Verifies the CRC32 in the last four bytes of `raw`, and returns the body. The CRC covers `prefix`, then `tail`
    /// without those four bytes.
    #[inline(always)]
    fn checked_body<'a>(&self, raw: &'a [u8], tail: &'a [u8], prefix: &[u8], place: Place) -> Result<&'a [u8], Error> {
        let has_room = raw.len() >= EventHeader::LEN + CRC_LEN;
        let Some((summed, crc)) = tail.split_last_chunk::<CRC_LEN>().filter(|_| has_room) else {
            return Err(place.malformed(ParseError::new("checksum", ParseErrorKind::BadLength, 0)));
        };

        let mut hasher = self.crc.clone();
        if !prefix.is_empty() {
            hasher.update(prefix);
        }
        hasher.update(summed);
        let stated = u32::from_le_bytes(*crc);
        let computed = hasher.finalize();
        if stated != computed {
            return Err(place.checksum(stated, computed));
        }

        let body = if prefix.is_empty() { summed.get(EventHeader::LEN..) } else { Some(summed) };
        Ok(body.unwrap_or_default())
    }

    #[inline(always)]
    fn event<'a>(&self, header: EventHeader, body: &'a [u8], place: Place) -> Result<Event<'a>, Error> {
        let crc = usize::try_from(place.end)
            .unwrap_or(usize::MAX)
            .saturating_sub(body.len())
            .saturating_sub(EventHeader::LEN);
        let place = Place { end: place.end.saturating_sub(u32::try_from(crc).unwrap_or(0)), ..place };

        let mut r = Reader::new(body);
        let ty = header.event_type;
        // ROTATE and FORMAT_DESCRIPTION always have a 19-byte header.
        if self.extra_header > 0 && ty != EventType::ROTATE {
            r.skip(usize::from(self.extra_header), "event header").map_err(|e| place.malformed(e))?;
        }

        // Construct the common events in place: moving a large `Event` costs more than parsing it.
        let bad = |e| place.malformed(e);
        let body = match ty {
            EventType::TABLE_MAP => {
                EventBody::TableMap(TableMap::parse(self.post_headers.table_map, self.dialect, r, place).map_err(bad)?)
            }
            EventType::WRITE_ROWS | EventType::UPDATE_ROWS | EventType::DELETE_ROWS => {
                EventBody::Rows(RowsEvent::parse(ty, 6, r, place).map_err(bad)?)
            }
            EventType::GTID | EventType::ANONYMOUS_GTID => EventBody::Gtid(GtidEvent::parse(ty, r).map_err(bad)?),
            EventType::QUERY => EventBody::Query(Query::parse(self.post_headers.query, 0, r).map_err(bad)?),
            EventType::XID => EventBody::Xid(xid(r).map_err(bad)?),
            _ => return self.rarer(header, r, place),
        };
        Ok(Event { header, body })
    }

    #[inline(never)]
    fn rarer<'a>(&self, header: EventHeader, r: Reader<'a>, place: Place) -> Result<Event<'a>, Error> {
        let body = r.peek();
        let parsed = match header.event_type {
            EventType::PARTIAL_UPDATE_ROWS => RowsEvent::parse(header.event_type, 6, r, place).map(EventBody::Rows),
            EventType::WRITE_ROWS_V1 | EventType::UPDATE_ROWS_V1 | EventType::DELETE_ROWS_V1 => {
                let id_len = if self.post_headers.rows_v1 == 6 { 4 } else { 6 };
                RowsEvent::parse(header.event_type, id_len, r, place).map(EventBody::Rows)
            }
            EventType::GTID_TAGGED => GtidEvent::parse_tagged(r).map(EventBody::Gtid),
            EventType::ROTATE => Rotate::parse(r).map(EventBody::Rotate),
            EventType::HEARTBEAT => {
                Heartbeat::parse_v1(&header, self.dialect == Dialect::MariaDb, r).map(EventBody::Heartbeat)
            }
            EventType::HEARTBEAT_V2 => Heartbeat::parse_v2(r).map(EventBody::Heartbeat),
            EventType::TRANSACTION_PAYLOAD => TransactionPayload::parse(r, place).map(EventBody::TransactionPayload),
            EventType::XA_PREPARE => XaPrepare::parse(r).map(EventBody::XaPrepare),
            EventType::PREVIOUS_GTIDS => Ok(EventBody::PreviousGtids(PreviousGtids::new(body))),
            EventType::STOP => Ok(EventBody::Stop),
            EventType::ROWS_QUERY => rows_query(r).map(EventBody::RowsQuery),
            EventType::INCIDENT => incident(r),
            EventType::EXECUTE_LOAD_QUERY => {
                Query::parse(self.post_headers.query, 13, r).map(EventBody::ExecuteLoadQuery)
            }
            EventType::MARIADB_GTID => MariaGtidEvent::parse(&header, r).map(EventBody::MariaGtid),
            EventType::ANNOTATE_ROWS => Ok(EventBody::RowsQuery(body)),
            EventType::GTID_LIST => GtidList::parse(r).map(EventBody::GtidList),
            EventType::BINLOG_CHECKPOINT => checkpoint(r).map(EventBody::BinlogCheckpoint),
            EventType::START_ENCRYPTION => StartEncryption::parse(r).map(EventBody::StartEncryption),
            EventType::QUERY_COMPRESSED => Query::parse(self.post_headers.query, 0, r)
                .map(|packed| EventBody::CompressedQuery(CompressedQuery::new(packed, place))),
            EventType::WRITE_ROWS_COMPRESSED_V1
            | EventType::UPDATE_ROWS_COMPRESSED_V1
            | EventType::DELETE_ROWS_COMPRESSED_V1
            | EventType::WRITE_ROWS_COMPRESSED
            | EventType::UPDATE_ROWS_COMPRESSED
            | EventType::DELETE_ROWS_COMPRESSED => RowsEvent::parse(header.event_type, 6, r, place)
                .map(|packed| EventBody::CompressedRows(CompressedRows::new(packed, place))),
            EventType::INTVAR => IntVar::parse(r).map(EventBody::IntVar),
            EventType::RAND => Rand::parse(r).map(EventBody::Rand),
            EventType::USER_VAR => UserVar::parse(r).map(EventBody::UserVar),
            _ => return Self::other(header, place),
        };
        parsed.map(|body| Event { header, body }).map_err(|e| place.malformed(e))
    }

    /// Ignores or rejects the event types whose bodies are not parsed.
    #[cold]
    fn other(header: EventHeader, place: Place) -> Result<Event<'static>, Error> {
        let rule = match header.event_type {
            // These carry the data of a later EXECUTE_LOAD_QUERY event, which the caller does see.
            EventType::BEGIN_LOAD_QUERY | EventType::APPEND_BLOCK | EventType::DELETE_FILE => "load-data-block",
            EventType::IGNORABLE => "ignorable",
            EventType::TRANSACTION_CONTEXT | EventType::VIEW_CHANGE => "group-replication",
            EventType::AURORA_99 | EventType::AURORA_PADDING => "aurora",
            EventType::PARTIAL_ROW_DATA => {
                return Err(place.unsupported("a fragmented row event (binlog_row_event_fragment_threshold)"));
            }
            EventType::START_V3
            | EventType::SLAVE
            | EventType::LOAD
            | EventType::CREATE_FILE
            | EventType::EXEC_LOAD
            | EventType::NEW_LOAD => return Err(place.unsupported("the MySQL 4 binlog format")),
            EventType::PRE_GA_WRITE_ROWS | EventType::PRE_GA_UPDATE_ROWS | EventType::PRE_GA_DELETE_ROWS => {
                return Err(place.unsupported("a row event from a MySQL 5.1 pre-release"));
            }
            _ if header.flags & EventHeader::IGNORABLE != 0 => "unknown-ignorable",
            _ => return Err(place.unknown()),
        };
        Ok(Event { header, body: EventBody::Ignored { rule } })
    }
}

/// Recognizes the checksum of the ROTATE event that starts a stream.
#[cold]
fn detect_checksum(raw: &[u8]) -> Checksum {
    let is_rotate = EventHeader::of(raw).is_some_and(|header| header.event_type == EventType::ROTATE);
    match raw.split_last_chunk() {
        Some((summed, crc)) if is_rotate && crc32fast::hash(summed) == u32::from_le_bytes(*crc) => Checksum::Crc32,
        _ => Checksum::None,
    }
}

fn fde_header(raw: &[u8], flags: u16) -> [u8; EventHeader::LEN] {
    let mut header = raw.first_chunk().copied().unwrap_or([0; EventHeader::LEN]);
    let [low, high] = flags.to_le_bytes();
    header[17] = low;
    header[18] = high;
    header
}

fn xid(mut r: Reader<'_>) -> Result<u64, ParseError> {
    let xid = r.u64_le("xid")?;
    r.finish("xid")?;
    Ok(xid)
}

/// One length byte, which is wrong for texts over 255 bytes, then the text.
fn rows_query(mut r: Reader<'_>) -> Result<&[u8], ParseError> {
    r.skip(1, "rows query length")?;
    Ok(r.rest())
}

fn checkpoint(mut r: Reader<'_>) -> Result<&str, ParseError> {
    let n = r.u32_le("checkpoint file length")?;
    let mut name = r.sub(usize::try_from(n).unwrap_or(usize::MAX), "checkpoint file")?;
    r.finish("binlog_checkpoint")?;
    file_name(&mut name, "checkpoint file")
}

fn incident(mut r: Reader<'_>) -> Result<EventBody<'_>, ParseError> {
    let number = r.u16_le("incident number")?;
    let n = r.u8("incident message length")?;
    Ok(EventBody::Incident { number, message: r.bytes(usize::from(n), "incident message")? })
}
