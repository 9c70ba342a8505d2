//! Generates the response to a statement, and requires the same columns, rows and counts back.

use millstream_wire::flags::{CapabilityFlags, ColumnFlags, StatusFlags};
use millstream_wire::query::{QueryEvent, ResultReader};
use millstream_wire::{ColumnDefinition, ColumnType, OkPacket, RowFormat};

use super::choices::Choices;
use super::generated_rows::{counted, lenenc};

const MORE_RESULTS: u16 = 8;

/// Input: any bytes. They choose the capabilities, and up to three results.
pub(super) fn run(data: &[u8]) {
    let c = &mut Choices(data);
    let capabilities = super::capabilities(c.byte());
    let has_eof = !capabilities.contains(CapabilityFlags::DEPRECATE_EOF);
    let mut reader = ResultReader::new(capabilities, RowFormat::Text);

    for later in (0..=c.byte() % 3).rev() {
        let more = later > 0;
        let status = c.pick(&[0, 2, 3]) | if more { MORE_RESULTS } else { 0 };
        let warnings = c.up_to(0xffff) as u16;
        let mut ok = OkPacket { status: StatusFlags::from_bits_retain(status), warnings, ..OkPacket::default() };
        let eof = [&[0xfe][..], &warnings.to_le_bytes(), &status.to_le_bytes()].concat();

        let count = c.pick(&[0, 0, 0, 1, 1, 2, 3, 3, 9, 250, 251, 256]);
        if count > 0 {
            result_set(c, &mut reader, count, has_eof.then_some(&*eof));
        } else {
            [ok.affected_rows, ok.last_insert_id] = [(); 2].map(|()| {
                let limit = c.pick(&[0, 250, 251, 0xffff, 0x1_0000, 0xff_ffff, 0x100_0000, 1 << 32, u64::MAX]);
                limit - c.up_to(limit)
            });
            ok.info = "i".repeat(c.pick(&[0, 40, 251]));
        }

        let info = match capabilities.contains(CapabilityFlags::SESSION_TRACK) {
            true => counted(ok.info.as_bytes()),
            false => ok.info.clone().into(),
        };
        let counts = [lenenc(ok.affected_rows), lenenc(ok.last_insert_id)].concat();
        let header = if count > 0 { 0xfe } else { 0 };
        let packet = [&[header][..], &counts, &status.to_le_bytes(), &warnings.to_le_bytes(), &info].concat();
        let done = reader.handle(if count > 0 && has_eof { &eof } else { &packet }).unwrap();
        assert_eq!((done, reader.is_finished()), (QueryEvent::Done { ok, more }, !more));
    }
}

fn result_set(c: &mut Choices<'_>, reader: &mut ResultReader, count: u64, eof: Option<&[u8]>) {
    let columns = Vec::from_iter((0..count).map(|at| column(c, at)));
    let mut packets = vec![lenenc(count)];
    packets.extend(columns.iter().map(encode));
    packets.extend(eof.map(Vec::from));

    let last = packets.pop().unwrap();
    for packet in packets {
        assert_eq!(reader.handle(&packet).unwrap(), QueryEvent::Pending);
    }
    assert_eq!(reader.handle(&last).unwrap(), QueryEvent::Columns(columns.into()));

    // These rows begin like an OK packet, a request for a file, and a long value.
    for _ in 0..c.byte() % 3 {
        let first = c.pick(&[&[0][..], &[0xfb], &[0xfc, 1, 0, b'x']]);
        assert_eq!(reader.handle(&first.repeat(count as usize)).unwrap(), QueryEvent::Row);
    }
}

fn column(c: &mut Choices<'_>, at: u64) -> ColumnDefinition {
    ColumnDefinition {
        schema: "s".into(),
        table: "t".repeat(c.pick(&[0, 1, 251])),
        org_table: "ot".into(),
        name: format!("{at}{}", "n".repeat(c.pick(&[0, 249, 250, 255]))),
        org_name: "on".into(),
        charset: c.pick(&[63, 255, 309, 2304]),
        length: c.up_to(u32::MAX.into()) as u32,
        column_type: ColumnType(c.byte()),
        flags: ColumnFlags::from_bits_retain(c.up_to(0xffff) as u16),
        decimals: c.byte(),
    }
}

fn encode(column: &ColumnDefinition) -> Vec<u8> {
    let names = ["def", &column.schema, &column.table, &column.org_table, &column.name, &column.org_name];
    let mut packet = names.map(|name| counted(name.as_bytes())).concat();
    packet.push(12);
    packet.extend(column.charset.to_le_bytes());
    packet.extend(column.length.to_le_bytes());
    packet.push(column.column_type.0);
    packet.extend(column.flags.bits().to_le_bytes());
    packet.extend([column.decimals, 0, 0]);
    packet
}
