//! Compares the fast path and the chunked encoder with the general encoder. Bytes, keys and errors must match for valid
//! and corrupt row images and result rows. The tests are seeded, and `MILLSTREAM_LONG` runs twenty times as many cases.

mod random;
mod result;

use std::sync::Arc;

use bytes::Bytes;
use fastrand::Rng;
use millstream_binlog::internal::{ColumnPicker, RowLayout, Step};
use millstream_binlog::{Column, ColumnType, ColumnValue, Row, TableSchema};
use millstream_doris_sink::internal::verify::{is_hashed, line_hash};
use millstream_doris_sink::internal::{Conversion, EventEncoder, ImageEncoder, Lines, RowEncoding, Stored, ValueRules};
use millstream_doris_sink::{
    Batch, Binary, Body, EncodeOptions, Format, InvalidDate, Mode, Op, RowEncoder, RowMeta, TargetTable,
};
use millstream_wire::response::ColumnDefinition;

const META: RowMeta<'_> = RowMeta { seq: 1, op: Op::Create, gtid: None, file: "b.1", pos: 4, row: 0, ts_micros: None };

struct Table {
    logged: Arc<TableSchema>,
    /// The columns of the result, if the images are result rows.
    result: Option<Vec<ColumnDefinition>>,
    ordinals: Vec<Option<usize>>,
    /// The columns that the target has.
    shown: TableSchema,
    target: TargetTable,
    encoder: RowEncoder,
    csv: RowEncoder,
}

#[derive(Debug)]
struct Long(Vec<u8>);

impl Stored for Long {
    fn size(&self) -> u64 {
        self.0.len() as u64
    }

    fn read_at(&self, at: u64, part: &mut [u8]) -> std::io::Result<()> {
        part.copy_from_slice(&self.0[at as usize..][..part.len()]);
        Ok(())
    }
}

fn schema(columns: Vec<Column>, key: Vec<usize>) -> TableSchema {
    TableSchema { database: "d".into(), table: "t".into(), columns, key }
}

impl Table {
    fn random(rng: &mut Rng) -> Option<Self> {
        let mut logged: Vec<Column> = (0..=rng.usize(..20) >> rng.u8(..3)).map(|at| random::column(rng, at)).collect();
        let mut next = 0..;
        let ordinals: Vec<_> = logged.iter().map(|_| if rng.u8(..12) == 0 { None } else { next.next() }).collect();
        let mut key: Vec<usize> = (0..next.start).collect();
        if rng.bool() {
            rng.shuffle(&mut key);
        }
        key.truncate(rng.usize(1..4));
        let shown =
            schema(logged.iter().zip(&ordinals).filter_map(|(column, at)| at.map(|_| column.clone())).collect(), key);
        let target = TargetTable::plan(&shown, "d", "t", if rng.bool() { Mode::Append } else { Mode::Upsert }).ok()?;
        if rng.u8(..30) == 0 {
            logged[0] = random::column(rng, 0);
        }
        let options = EncodeOptions {
            invalid_date: [InvalidDate::Fail, InvalidDate::Null, InvalidDate::Epoch][rng.usize(..3)],
            string_limit: if rng.u8(..8) == 0 { rng.u32(..200) << rng.u8(..7) } else { 1 << 20 },
            format: if rng.bool() { Format::Csv } else { Format::Json },
            binary: if rng.u8(..8) == 0 { Binary::Base64 } else { Binary::Hex },
        };
        let encoding = RowEncoding { options, auto: rng.bool(), ..RowEncoding::default() };
        let encoder = RowEncoder::new(&shown, &target, encoding);
        let csv = RowEncoder::new(&shown, &target, RowEncoding::auto(&options));
        Some(Self { logged: Arc::new(schema(logged, Vec::new())), result: None, ordinals, shown, target, encoder, csv })
    }

    fn of(types: Vec<ColumnType>) -> Self {
        let columns =
            types.into_iter().enumerate().map(|(at, ty)| Column { ty, ..random::column(&mut Rng::with_seed(0), at) });
        let logged = Arc::new(schema(columns.collect(), Vec::new()));
        let target = TargetTable::plan(&logged, "d", "t", Mode::Append).unwrap();
        let encoder = RowEncoder::new(&logged, &target, RowEncoding::auto(&EncodeOptions::default()));
        Self {
            ordinals: (0..logged.columns.len()).map(Some).collect(),
            shown: TableSchema::clone(&logged),
            result: None,
            logged,
            target,
            csv: encoder.clone(),
            encoder,
        }
    }

    fn in_zone(self, zone: &str) -> Self {
        let mut rules = ValueRules::default();
        rules.zone = zone.parse().unwrap();
        self.with_rules(rules)
    }

    fn with_rules(self, rules: ValueRules) -> Self {
        let encoding = RowEncoding { rules, auto: true, ..RowEncoding::default() };
        let encoder = RowEncoder::new(&self.shown, &self.target, encoding);
        Self { csv: encoder.clone(), encoder, ..self }
    }

    fn values<'a>(&'a self, image: &'a [u8]) -> impl Iterator<Item = (usize, ColumnValue<'a>)> + Clone {
        let values = match &self.result {
            Some(columns) => result::values(&self.logged, columns, image),
            None => Row::of_image(image, &self.logged).values().collect(),
        };
        values.into_iter().filter_map(|(at, value)| Some((self.ordinals[at]?, value)))
    }

    fn batch(&self, lines: Lines) -> Batch {
        let mut batch = Batch::new(self.target.mode);
        batch.append(lines);
        batch
    }

    /// Encodes the images with the general encoder, up to the first error.
    fn general(&self, encoder: &RowEncoder, images: &[(Op, Vec<u8>)], first: &RowMeta<'_>) -> (Batch, Option<String>) {
        let mut lines = Lines::default();
        let result = (0..).zip(images).try_for_each(|(n, (op, image))| {
            lines.push(
                &mut encoder.clone(),
                self.values(image),
                &RowMeta { op: *op, seq: first.seq + i64::from(n), row: first.row + n, ..*first },
            )
        });
        let absent = "the column is missing from the row image; set binlog_row_image = FULL";
        (
            self.batch(lines),
            result.err().map(|e| e.to_string().replace(absent, "the value's binary encoding is malformed")),
        )
    }

    /// Compares a row of which some columns are passed as computed values.
    fn compare_computed(&self, row @ (op, image): &(Op, Vec<u8>), first: &RowMeta<'_>) {
        let is_computed = |at: &usize| (at + image.len()).is_multiple_of(3);
        let copied: Vec<_> = self.ordinals.iter().map(|at| at.filter(|at| !is_computed(at))).collect();
        let computed: Vec<_> = self.values(image).filter(|(at, _)| is_computed(at)).collect();
        let (mut lines, mut encoder) =
            (Lines::default(), ImageEncoder::new(&self.encoder, &self.logged, Some(&copied)));
        let result = lines.push_computed(&mut encoder, image, &computed, &RowMeta { op: *op, ..*first });
        let (short, (general, refusal)) =
            (self.batch(lines), self.general(&self.encoder, std::slice::from_ref(row), first));
        assert_eq!(result.is_err(), refusal.is_some(), "{result:?} {refusal:?}");
        assert_eq!(short.live().unwrap().next(), general.live().unwrap().next());
        assert_eq!(short.needs_json().is_some(), general.needs_json().is_some());
        if let Some(sums) = short.sums().filter(|sums| sums.rows > 0) {
            assert_eq!(sums.hashes, self.hashes(std::slice::from_ref(row), first));
        }
    }

    /// Compares a row that is written in pieces, and converted in pieces.
    fn compare_pieces(&self, row @ (op, image): &(Op, Vec<u8>), first: &RowMeta<'_>) {
        let (values, mut line, meta) =
            (self.values(image).collect::<Vec<_>>(), Vec::new(), RowMeta { op: *op, ..*first });
        let pieced = self.encoder.clone().encode_in_pieces(&values, &meta, &mut |piece| line.extend_from_slice(piece));
        let (general, refusal) = self.general(&self.encoder, std::slice::from_ref(row), first);
        assert_eq!(pieced.is_err(), refusal.is_some(), "{pieced:?} {refusal:?}");
        let (Ok(pieced), Some(whole)) = (pieced, general.live().unwrap().next()) else { return };
        assert!(
            (&*line, &*pieced.key) == (whole.line, whole.key),
            "{}\n{}",
            line.escape_ascii(),
            whole.line.escape_ascii()
        );
        assert_eq!(pieced.to_json.is_some(), general.needs_json().is_some());
        assert_eq!(
            pieced.sums.map(|sums| sums.hashes),
            (self.target.mode == Mode::Append).then(|| self.hashes(std::slice::from_ref(row), first))
        );
        if let Some(to_json) = pieced.to_json {
            let (mut converting, mut json) = (to_json.converting(), Vec::new());
            line.chunks(1 + line.len() % 5).for_each(|piece| converting.push(piece, &mut json));
            assert_eq!(json, general.seal().unwrap().parts.concat());
        }
    }

    /// Compares rows whose long values are stored outside the batch. The first row is full or lacks a third of its
    /// columns. The others get its key and are merged into it.
    fn compare_references(&self, images: &[(Op, Vec<u8>)], first: &RowMeta<'_>) -> usize {
        let (mut whole, mut batch) = (Batch::new(Mode::Upsert), Batch::new(Mode::Upsert));
        let (mut encoder, mut long) = (self.encoder.clone(), Long(Vec::new()));
        let key: Vec<_> = self.values(&images[0].1).filter(|(at, _)| self.shown.key.contains(at)).collect();
        for (seq, (_, image)) in (0..).zip(images) {
            let has = |at: &usize| !self.shown.key.contains(at) && at % 3 != image.len() % 4;
            let mut values: Vec<_> = self.values(image).filter(|(at, _)| has(at)).chain(key.iter().copied()).collect();
            values.sort_by_key(|(at, _)| *at);
            let (meta, mut written) = (RowMeta { op: Op::Update, seq, ..*first }, Vec::new());
            let pushed = if image.len() % 5 == 0 {
                batch.push(&mut encoder, values.iter().copied(), &meta)
            } else {
                batch.push_with_references(&mut encoder, &values, &meta, long.size(), &mut |piece| {
                    written.extend_from_slice(piece)
                })
            };
            long.0.extend(written.iter().filter(|_| pushed.is_ok()));
            assert_eq!(pushed.ok(), whole.push(&mut encoder, values.iter().copied(), &meta).ok());
        }
        let told = |body: &Body, text: Vec<u8>| {
            // The field order differs between the encoders.
            let fields = serde_json::from_slice::<serde_json::Value>(&text).ok();
            (body.rows, body.seq_range, body.columns.clone(), fields.ok_or(text))
        };
        let resolved = |body: &Body| {
            let parts: Vec<Bytes> = body.parts.concat().chunks(7).map(Bytes::copy_from_slice).collect();
            let mut text = Vec::new();
            encoder.resolve(&parts.into(), &long, &mut text).unwrap();
            told(body, text)
        };
        assert_eq!(
            batch.bodies().iter().map(resolved).collect::<Vec<_>>(),
            whole.bodies().iter().map(|body| told(body, body.parts.concat())).collect::<Vec<_>>()
        );
        long.0.len()
    }

    /// Compares a change event that is written in pieces.
    fn compare_event(&self, (op, image): &(Op, Vec<u8>), first: &RowMeta<'_>) {
        let mut encoder = EventEncoder::new(&self.logged, &EncodeOptions::default(), ValueRules::default());
        let (row, meta) = (|| Some(Row::of_image(image, &self.logged).values()), RowMeta { op: *op, ..*first });
        let (mut whole, mut line) = (Vec::new(), Vec::new());
        let pieced = encoder.encode_in_pieces(row(), row(), &meta, &mut |piece| line.extend_from_slice(piece));
        let written = encoder.encode(row(), row(), &meta, &mut whole);
        assert_eq!(
            pieced.map(|()| line).map_err(|e| e.to_string()),
            written.map(|()| whole).map_err(|e| e.to_string())
        );
    }

    /// The expected sum of the row hashes, computed from the general encoder's fields with placeholders resolved.
    fn hashes(&self, images: &[(Op, Vec<u8>)], first: &RowMeta<'_>) -> i64 {
        let hashed =
            |name: &str| self.target.columns.iter().any(|column| column.name == name && is_hashed(column.doris_type));
        let hashed: Vec<bool> = self.csv.csv_fields(&self.target).into_iter().map(hashed).collect();
        let hash = |line: &[u8]| {
            let fields =
                line[..line.len() - 1].split(|b| *b == 1).zip(&hashed).filter_map(|(field, is)| is.then_some(field));
            let mut text = fields.collect::<Vec<_>>().join(&1);
            text.iter_mut().filter(|b| **b >= 0xfd).for_each(|b| *b = [1, 2, b'\\'][usize::from(*b - 0xfd)]);
            i64::from(line_hash(&text))
        };
        self.general(&self.csv, images, first).0.live().unwrap().map(|row| hash(row.line)).sum()
    }

    /// Compares both encoders. Returns the number of hashed rows, which are those that took the fast path.
    fn compare(&self, images: &[(Op, Vec<u8>)], first: &RowMeta<'_>) -> u64 {
        let mut lines = Lines::default();
        let mut encoder = match &self.result {
            Some(columns) => ImageEncoder::for_result(&self.encoder, &self.logged, columns, Some(&self.ordinals)),
            None => ImageEncoder::new(&self.encoder, &self.logged, Some(&self.ordinals)),
        };
        let result = lines.push_images(&mut encoder, images.iter().map(|(op, image)| (*op, &**image)), first);
        let (short, (general, refusal)) = (self.batch(lines), self.general(&self.encoder, images, first));
        assert_eq!(result.err().map(|e| e.to_string()), refusal, "{:?} {images:?}", self.logged);
        let counts = |batch: &Batch| (batch.rows(), batch.live_rows(), batch.creates(), batch.needs_json().is_some());
        assert_eq!(counts(&short), counts(&general));
        for (a, b) in short.live().unwrap().zip(general.live().unwrap()) {
            assert!(a == b, "{:?}\n{}\n{}", self.logged, a.line.escape_ascii(), b.line.escape_ascii());
        }
        if self.result.is_none() {
            self.compare_computed(&images[0], first);
            self.compare_pieces(&images[0], first);
            self.compare_event(&images[0], first);
        }
        let Some(sums) = short.sums().filter(|sums| sums.rows > 0) else { return 0 };
        assert_eq!(sums.hashes, self.hashes(&images[..short.rows()], first));
        sums.rows
    }
}

/// The body of the fuzz target `doris_image`. Input: `u32 seed of a table and two rows, (u16 offset, u8 byte)…`. Each
/// pair overwrites a byte of the first row, both of its image and of its result row.
pub(crate) fn fuzz(data: &[u8]) {
    let Some((seed, edits)) = data.split_first_chunk() else { return };
    let mut rng = Rng::with_seed(u32::from_le_bytes(*seed).into());
    let Some(table) = Table::random(&mut rng) else { return };
    let edited = |mut images: [(Op, Vec<u8>); 2]| {
        for &[low, high, byte] in edits.as_chunks().0 {
            let at = usize::from(u16::from_le_bytes([low, high])) % images[0].1.len();
            images[0].1[at] = byte;
        }
        images
    };

    table.compare(&edited([Op::Create, Op::Delete].map(|op| (op, random::image(&mut rng, &table.logged)))), &META);

    let columns = result::columns(&mut rng, &table.logged);
    let rows = [Op::Read; 2].map(|op| (op, result::row(&mut rng, &table.logged, &columns)));
    Table { result: Some(columns), ..table }.compare(&edited(rows), &META);
}

#[test]
fn the_fuzz_target_passes_on_random_inputs() {
    let mut rng = Rng::with_seed(24);
    (0..500).for_each(|n| fuzz(&rng.u128(..).to_le_bytes()[..n % 17]));
}

fn tables() -> u64 {
    if std::env::var_os("MILLSTREAM_LONG").is_some() { 50_000 } else { 2500 }
}

#[test]
fn fast_and_general_encoders_give_the_same_output_and_errors() {
    let (mut rng, mut hashed) = (Rng::with_seed(21), 0);
    for _ in 0..tables() {
        let Some(table) = Table::random(&mut rng) else { continue };
        for event in 0..16 {
            let ops = [Op::Create, Op::Update, Op::Delete];
            let mut images = ops.map(|_| (ops[rng.usize(..3)], random::image(&mut rng, &table.logged)));
            if event % 2 == 1 {
                random::damage(&mut rng, &mut images[0].1);
            }
            let mut name = || ["\\N", "a\u{1}", "ü"].get(rng.usize(..100)).copied().unwrap_or("0-1-17");
            let (gtid, file) = (Some(name()).filter(|_| event > 2), name());
            let (seq, pos) = ((random::number(&mut rng) / 4).cast_signed(), random::number(&mut rng));
            let ts_micros = (event < 13).then(|| rng.u64(..4_400_000_000_000_000));
            hashed += table.compare(&images, &RowMeta { seq, gtid, file, pos, row: pos as u32 / 2, ts_micros, ..META });
        }
    }
    assert!(hashed > 8 * tables(), "only {hashed} rows went the short way");
}

#[test]
fn fast_and_general_encoders_give_the_same_output_and_errors_for_result_rows() {
    let mut rng = Rng::with_seed(25);
    let mut hashed = 0;
    for _ in 0..tables() {
        let Some(mut table) = Table::random(&mut rng) else { continue };
        let columns = result::columns(&mut rng, &table.logged);
        table.result = Some(columns.clone());
        if rng.u8(..4) == 0 {
            table = table.in_zone("Europe/Berlin");
        }

        for chunk in 0..16 {
            let mut rows = [Op::Read; 3].map(|op| (op, result::row(&mut rng, &table.logged, &columns)));
            if chunk % 2 == 1 {
                random::damage(&mut rng, &mut rows[0].1);
            }
            hashed += table.compare(&rows, &META);
        }
    }
    assert!(hashed > 4 * tables(), "only {hashed} rows took the fast path");
}

#[test]
fn a_result_row_with_a_negative_zero_is_not_hashed_with_its_sign() {
    let mut table = Table::of(vec![ColumnType::Decimal { precision: 5, scale: 2 }]);
    table.result = Some(vec![ColumnDefinition::text("c0")]);

    let hashed =
        |text: &str| table.compare(&[(Op::Read, [&[0, 0, text.len() as u8], text.as_bytes()].concat())], &META);
    assert_eq!(["-0.00", "0.00", "-0.01", "-1.50", "001.50"].map(hashed), [0, 1, 1, 1, 1]);
}

#[test]
fn both_encoders_round_wide_decimals_alike() {
    let mut rng = Rng::with_seed(26);
    let mut fast = 0;
    for _ in 0..tables() {
        let precision = rng.u8(39..=65);
        let scale = rng.u8(..=38);
        let mut rules = ValueRules::default();
        rules.conversions.push(("c0".to_owned(), Conversion::WideDecimal));
        let mut table = Table::of(vec![ColumnType::Decimal { precision, scale }]).with_rules(rules);

        for _ in 0..8 {
            let alphabet = rng.choice(["0123456789", "09999", "0", "00005", "9", "49"]).unwrap();
            let whole_digits = rng.u8(1..=precision - scale) >> rng.u8(..4);
            let sign = if rng.bool() { "-" } else { "" };
            let mut digits = |count| {
                String::from_iter((0..count).filter_map(|_| rng.choice(alphabet.as_bytes()).map(|b| char::from(*b))))
            };
            let whole = format!("{:0>1}", digits(whole_digits).trim_start_matches('0'));
            let text = if scale == 0 { format!("{sign}{whole}") } else { format!("{sign}{whole}.{}", digits(scale)) };

            let mut image = vec![0];
            millstream_binlog::value::Decimal::pack(text.as_bytes(), precision, scale, &mut image).unwrap();
            table.result = None;
            fast += table.compare(&[(Op::Create, image)], &META);

            table.result = Some(vec![ColumnDefinition::text("c0")]);
            fast += table.compare(&[(Op::Read, [&[0, 0, text.len() as u8], text.as_bytes()].concat())], &META);
        }
    }
    assert!(fast > 4 * tables(), "only {fast} rows took the fast path");
}

#[test]
fn references_to_long_values_resolve_in_merged_rows() {
    let (mut rng, mut with_long_values) = (Rng::with_seed(23), 0);
    for _ in 0..tables() {
        let Some(table) = Table::random(&mut rng).filter(|table| table.target.mode == Mode::Upsert) else { continue };
        for _ in 0..16 {
            let images = [Op::Update; 3].map(|op| (op, random::image(&mut rng, &table.logged)));
            with_long_values += u64::from(table.compare_references(&images, &META) > 0);
        }
    }
    assert!(with_long_values > tables() / 10, "{with_long_values}");
}

#[test]
fn both_encoders_agree_on_every_timestamp_day() {
    let seconds = (86_400..u32::MAX).step_by(86_400).flat_map(|midnight| [midnight - 1, midnight]);
    let images: Vec<_> = seconds.map(|at| (Op::Create, [&[0][..], &at.to_be_bytes()].concat())).collect();
    assert_eq!(Table::of(vec![ColumnType::Timestamp { fsp: 0 }]).compare(&images, &META), images.len() as u64);
}

#[test]
fn a_negative_zero_from_select_is_hashed_without_its_sign() {
    let mut encoder = Table::of(vec![ColumnType::Decimal { precision: 5, scale: 2 }]).encoder;
    let [signed, plain, other] = ["-0.00", "0.00", "-0.01"].map(|text| {
        encoder.encode_in_pieces(&[(0, ColumnValue::DecimalText(text.as_bytes()))], &META, &mut |_| ()).unwrap().sums
    });
    assert!(signed == plain && signed != other);
}

#[test]
fn a_line_larger_than_the_window_corrupts_no_output() {
    let labels = (0..8).map(|n| n.to_string().repeat(30)).collect();
    let set = ColumnType::Set { labels, bytes: 1 };
    for columns in (120..600).step_by(3) {
        let image = |bits| (Op::Create, [vec![0; usize::div_ceil(columns, 8)], vec![bits; columns]].concat());
        Table::of(vec![set.clone(); columns]).compare(&[image(1), image(0xff), image(2)], &META);
    }
}

#[test]
fn a_layout_finds_image_boundaries_and_never_equates_different_keys() {
    let (mut rng, mut alike) = (Rng::with_seed(22), 0);
    for _ in 0..tables() {
        let columns: Vec<Column> = (0..rng.usize(1..20)).map(|at| random::column(&mut rng, at)).collect();
        let key = (0..rng.u8(..3)).map(|_| rng.usize(..columns.len())).collect();
        let schema = schema(columns, key);
        let Some(layout) = RowLayout::new(&schema) else { continue };
        let (one, next) = (random::image(&mut rng, &schema), random::image(&mut rng, &schema));
        assert_eq!(layout.split(&[&*one, &*next].concat()), Some((&*one, &*next)));
        assert_eq!(layout.split(&one[..rng.usize(..one.len())]), None);
        let picked: Vec<usize> = (0..schema.columns.len()).filter(|at| (at + one.len()).is_multiple_of(3)).collect();
        let read = |(at, rest): (usize, Option<_>)| {
            (at, rest.map_or(ColumnValue::Null, |rest| schema.columns[at].read(rest).unwrap().0))
        };
        // Iteration stops at the first invalid value.
        let expected: Vec<_> = Row::of_image(&one, &schema).values().filter(|(at, _)| picked.contains(at)).collect();
        let picker = ColumnPicker::new(&schema, &picked).unwrap();
        let found: Vec<_> = picker.find(&one).take(expected.len()).map(read).collect();
        // A NaN is not equal to itself.
        assert_eq!(format!("{found:?}"), format!("{expected:?}"));
        for (at, column) in schema.columns.iter().enumerate() {
            let picker = ColumnPicker::new(&schema, &[at]).unwrap();
            let bytes = |image: &[u8]| Some(Step::over(&column.ty)?.split(picker.find(image).next()?.1?)?.0.to_vec());
            let mut flipped = one.clone();
            flipped[rng.usize(..one.len())] ^= 1 << rng.u8(..8);
            for other in [&one, &next, &flipped] {
                assert_eq!(picker.first_is_equal(&one, other), bytes(&one).is_some() && bytes(&one) == bytes(other));
            }
        }
        let mut other = one.clone();
        random::damage(&mut rng, &mut other);
        if layout.begin_alike(&one, &other) {
            let key = |image| {
                schema
                    .key
                    .iter()
                    .map(|at| format!("{:?}", Row::of_image(image, &schema).value(*at)))
                    .collect::<Vec<_>>()
            };
            assert!(!schema.key.is_empty() && key(&one) == key(&other));
            alike += 1;
        }
    }
    assert!(alike > tables() / 20, "{alike}");
}
