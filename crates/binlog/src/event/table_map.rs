use core::fmt;

use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use crate::error::{Error, Place};
use crate::table::metadata::{Definition, Described, Dialect, UNKNOWN_COLLATION};
use crate::table::{ColumnHint, TableSchema, hints};

/// TABLE_MAP (`Table_map_event`): defines the table that the following row events refer to by id. Only the database and
/// table names are parsed immediately. [`schema`](Self::schema) and [`resolve`](Self::resolve) parse the columns.
#[derive(Clone, Copy)]
pub struct TableMap<'a> {
    /// The id that row events use. A table gets a new id whenever the server reopens its definition.
    pub table_id: u64,
    /// Bit 1: a table that a foreign key refers to; bit 2: a generated invisible primary key.
    pub flags: u16,
    /// Database.
    pub database: &'a str,
    /// Table.
    pub table: &'a str,
    definition: &'a [u8],
    columns: &'a [u8],
    dialect: Dialect,
    place: Place,
}

impl fmt::Debug for TableMap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TableMap({} = {}.{})", self.table_id, self.database, self.table)
    }
}

impl<'a> TableMap<'a> {
    #[inline(always)]
    pub(crate) fn parse(
        post_header: u8,
        dialect: Dialect,
        mut r: Reader<'a>,
        place: Place,
    ) -> Result<Self, ParseError> {
        let table_id = if post_header == 6 { u64::from(r.u32_le("table_id")?) } else { r.u48_le("table_id")? };
        let definition = r.peek();
        let flags = r.u16_le("table map flags")?;
        let database = name(&mut r, "database name")?;
        let table = name(&mut r, "table name")?;
        Ok(Self { table_id, flags, database, table, definition, columns: r.rest(), dialect, place })
    }

    /// All bytes of the body after the table id. Table maps with equal definitions have equal schemas, so this can
    /// serve as the key of a schema cache.
    #[must_use]
    pub const fn definition(&self) -> &'a [u8] {
        self.definition
    }

    /// Builds the schema from the table map alone. The result depends on the metadata in the binlog:
    ///
    /// * With `binlog_row_metadata=FULL`, the schema is complete.
    /// * With MINIMAL, the columns are named `@1`, `@2`, …, and ENUM/SET labels and the key are empty.
    /// * Without any metadata (MariaDB's default, and MySQL 5.7 and older), signedness and character sets are also
    ///   unknown. Integers are read as signed, so **a large unsigned value comes out negative**, and text is read as
    ///   bytes with collation 0. [`BinlogReader`](crate::BinlogReader) reports such values instead.
    ///
    /// The binlog never identifies MariaDB's UUID, INET4, INET6 and VECTOR types, so they appear as BINARY or
    /// VARBINARY. It also omits the fractional precision of MariaDB's old TIME, DATETIME and TIMESTAMP formats, so such
    /// a column causes an error that names the format.
    pub fn schema(&self) -> Result<TableSchema, Error> {
        let definition =
            Definition::parse(Reader::new(self.columns), self.dialect).map_err(|e| self.place.malformed(e))?;
        definition.schema(self.database, self.table, &|_| None).map_err(|e| self.error(e, &definition))
    }

    /// Checks the table map against the schema from the catalog and returns the combined schema. It compares everything
    /// that the table map contains: column count, types, sizes, nullability, signedness, collations, names, labels and
    /// key. Any difference is an error with [`Error::schema_mismatch`] set. A table map whose columns are all nullable
    /// says nothing about nullability, because some servers write one for an outer join.
    ///
    /// Success does not prove that the catalog is right for this event. Without logged names, two columns of the same
    /// type may have changed places: see [what a catalog cannot know](crate::catalog#what-a-catalog-cannot-know).
    ///
    /// MariaDB row images end with a hidden column for each long unique key (`DB_ROW_HASH_1`). Unless the binlog has
    /// column names, `catalog` must include these, as the result of [`catalog::schema`](crate::catalog::schema) does.
    pub fn resolve(&self, catalog: &TableSchema) -> Result<TableSchema, Error> {
        let definition =
            Definition::parse(Reader::new(self.columns), self.dialect).map_err(|e| self.place.malformed(e))?;
        let resolved =
            definition.resolve(self.database, self.table, catalog).map_err(|e| self.error(e, &definition))?;
        resolved.map_err(Error::from)
    }

    /// Returns, in column order, the column metadata that is not needed for decoding values.
    ///
    /// # Errors
    /// Fails if the metadata does not match the columns.
    pub fn hints(&self) -> Result<Vec<ColumnHint>, Error> {
        let definition =
            Definition::parse(Reader::new(self.columns), self.dialect).map_err(|e| self.place.malformed(e))?;
        hints(&definition).map_err(|e| self.place.malformed(e))
    }

    /// The [definition](Self::definition) without its flags, which can depend on the statement.
    pub(crate) fn layout(&self) -> &'a [u8] {
        self.definition.get(2..).unwrap_or_default()
    }

    pub(crate) fn describe(&self, catalog: Option<&TableSchema>) -> Result<Described, Error> {
        let definition =
            Definition::parse(Reader::new(self.columns), self.dialect).map_err(|e| self.place.malformed(e))?;
        Ok(definition.describe(self.database, self.table, catalog).map_err(|e| self.error(e, &definition))??)
    }

    #[cold]
    fn error(&self, e: ParseError, definition: &Definition<'_>) -> Error {
        match definition.unknown_collation() {
            Some(id) if e.field == UNKNOWN_COLLATION => self.place.collation(id),
            _ => self.place.malformed(e),
        }
    }
}

/// A [`TableMap`] that outlives its event.
#[derive(Debug)]
pub(crate) struct OwnedTableMap {
    /// The fields that borrow nothing.
    fixed: TableMap<'static>,
    database: Box<str>,
    table: Box<str>,
    definition: Box<[u8]>,
    /// The offset of the columns in `definition`.
    columns: usize,
}

impl OwnedTableMap {
    pub(crate) fn new(map: &TableMap<'_>) -> Self {
        let TableMap { table_id, flags, database, table, definition, columns, dialect, place } = *map;
        Self {
            fixed: TableMap { table_id, flags, database: "", table: "", definition: &[], columns: &[], dialect, place },
            database: database.into(),
            table: table.into(),
            definition: definition.into(),
            columns: definition.len().saturating_sub(columns.len()),
        }
    }

    pub(crate) fn get(&self) -> TableMap<'_> {
        let columns = self.definition.get(self.columns..).unwrap_or_default();
        TableMap { database: &self.database, table: &self.table, definition: &self.definition, columns, ..self.fixed }
    }
}

/// `u8 length, text, NUL`.
#[inline(always)]
fn name<'a>(r: &mut Reader<'a>, field: &'static str) -> Result<&'a str, ParseError> {
    let n = r.u8(field)?;
    let text = r.str(usize::from(n), field)?;
    match r.u8(field)? {
        0 => Ok(text),
        b => Err(r.error(field, ParseErrorKind::BadTag(b))),
    }
}
