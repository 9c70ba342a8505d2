//! Parses, modifies and serializes binary JSON documents in the same way as the server (`sql/json_binary.cc`).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use super::json::{Container, MAX_DEPTH, Value, ty};
use super::json_order::Order;
use super::json_path::Leg;

/// A node of a document. Strings and opaque values borrow from the input.
#[derive(Clone)]
pub(super) enum Node<'a> {
    Container(Box<Members<'a>>),
    Literal(u8),
    Int(i64),
    UInt(u64),
    /// The type byte and the encoded value: a DOUBLE, a string with its length, or an opaque value with its type and
    /// length.
    Raw(u8, &'a [u8]),
}

/// An object or an array. Only members that a path visits become nodes, because there may be millions of three-byte
/// members.
#[derive(Clone)]
pub(super) struct Members<'a> {
    stored: Container<'a>,
    /// The order of the members. Like the server, an object sorts by key length and then by key bytes.
    order: Order,
    /// The visited and inserted members with their keys, by member id.
    own: BTreeMap<usize, (Cow<'a, [u8]>, Node<'a>)>,
}

/// Limits the insertions and removals in one document to about a second of work. The unit is one shifted entry of
/// `Order`, which is a run of consecutive members.
const MAX_MOVED: usize = 1 << 26;

/// Resource limits for one document. They prevent exponential growth if many entries point at the same offset.
pub(super) struct Budget {
    nodes: usize,
    bytes: usize,
    moved: usize,
}

impl Budget {
    /// The budget for `len` bytes of input in total.
    pub(super) const fn new(len: usize) -> Self {
        // A member's entry takes three bytes. Converting to the large format at most doubles the size.
        Self { nodes: (len / 3).saturating_add(1), bytes: len.saturating_mul(4).saturating_add(1024), moved: MAX_MOVED }
    }
}

#[cold]
fn error(field: &'static str, kind: ParseErrorKind) -> ParseError {
    Reader::new(&[]).error(field, kind)
}

/// Compares object keys as MySQL sorts them: by length, then by bytes.
fn order(a: &[u8], b: &[u8]) -> core::cmp::Ordering {
    a.len().cmp(&b.len()).then_with(|| a.cmp(b))
}

/// Validates a value recursively, so that malformed parts are rejected even if no diff touches them.
fn check(value: Value<'_>, depth: usize, budget: &mut Budget) -> Result<(), ParseError> {
    budget.nodes = budget.nodes.checked_sub(1).ok_or_else(|| error("json members", ParseErrorKind::Limit))?;
    let container = match value {
        Value::Scalar(ty, data) => return Node::scalar(ty, data).map(drop),
        Value::Container(container) => container,
    };
    if depth >= MAX_DEPTH {
        return Err(error("json depth", ParseErrorKind::Limit));
    }

    let mut last = None;
    for i in 0..container.count {
        if container.is_object {
            let key = container.key(i)?;
            if last.replace(key).is_some_and(|last| order(last, key).is_ge()) {
                return Err(error("json keys", ParseErrorKind::BadLength));
            }
        }
        check(container.value(i)?, depth.saturating_add(1), budget)?;
    }
    Ok(())
}

impl<'a> Members<'a> {
    fn key(&self, number: usize) -> Result<&[u8], ParseError> {
        self.own.get(&number).map_or_else(|| self.stored.key(number), |(key, _)| Ok(key))
    }

    /// The keys in order. An array has none.
    fn keys(&self) -> impl Iterator<Item = Result<&[u8], ParseError>> {
        self.order.ids().take_while(|_| self.stored.is_object).map(|number| self.key(number))
    }

    fn value(&self, number: usize) -> Result<Cow<'_, Node<'a>>, ParseError> {
        match self.own.get(&number) {
            Some((_, node)) => Ok(Cow::Borrowed(node)),
            None => Node::of(self.stored.value(number)?).map(Cow::Owned),
        }
    }

    /// The index of a key, or the index at which to insert it.
    fn search(&self, name: &[u8]) -> Option<Result<usize, usize>> {
        let mut from = 0;
        let mut to = self.order.len();
        while from < to {
            let middle = from.midpoint(to);
            match order(self.key(self.order.id_at(middle)?).ok()?, name) {
                core::cmp::Ordering::Less => from = middle.saturating_add(1),
                core::cmp::Ordering::Equal => return Some(Ok(middle)),
                core::cmp::Ordering::Greater => to = middle,
            }
        }
        Some(Err(from))
    }

    /// The index that a path leg selects. Unlike in SQL queries, there is no auto-wrapping: an index requires an array,
    /// and a key an object.
    fn index(&self, leg: &Leg<'_>) -> Option<usize> {
        match leg {
            Leg::Member(name) if self.stored.is_object => self.search(name)?.ok(),
            _ if self.stored.is_object => None,
            leg => cell(leg, self.order.len()).filter(|at| *at < self.order.len()),
        }
    }

    fn get_mut(&mut self, leg: &Leg<'_>) -> Option<&mut Node<'a>> {
        let number = self.order.id_at(self.index(leg)?)?;
        let (_, node) = match self.own.entry(number) {
            Entry::Occupied(own) => own.into_mut(),
            Entry::Vacant(own) => {
                let key = if self.stored.is_object { self.stored.key(number).ok()? } else { &[] };
                own.insert((key.into(), self.stored.value(number).and_then(Node::of).ok()?))
            }
        };
        Some(node)
    }
}

impl<'a> Node<'a> {
    /// Parses a type byte and a value. Empty input is JSON null.
    pub(super) fn parse(document: &'a [u8], budget: &mut Budget) -> Result<Self, ParseError> {
        let Some((ty, data)) = document.split_first() else { return Ok(Self::Literal(0)) };
        check(Value::new(*ty, data)?, 0, budget)?;
        Self::of(Value::new(*ty, data)?)
    }

    fn of(value: Value<'a>) -> Result<Self, ParseError> {
        match value {
            Value::Scalar(ty, data) => Self::scalar(ty, data),
            Value::Container(stored) => {
                Ok(Self::Container(Box::new(Members { stored, order: Order::new(stored.count), own: BTreeMap::new() })))
            }
        }
    }

    fn scalar(ty: u8, data: &'a [u8]) -> Result<Self, ParseError> {
        let mut r = Reader::new(data);
        Ok(match ty {
            ty::LITERAL => match r.u8("json literal")? {
                b @ 0..=2 => Self::Literal(b),
                b => return Err(r.error("json literal", ParseErrorKind::BadTag(b))),
            },
            ty::INT16 => Self::Int(i64::from(r.u16_le("json int16")?.cast_signed())),
            ty::UINT16 => Self::UInt(u64::from(r.u16_le("json uint16")?)),
            ty::INT32 => Self::Int(i64::from(r.u32_le("json int32")?.cast_signed())),
            ty::UINT32 => Self::UInt(u64::from(r.u32_le("json uint32")?)),
            ty::INT64 => Self::Int(r.u64_le("json int64")?.cast_signed()),
            ty::UINT64 => Self::UInt(r.u64_le("json uint64")?),
            ty::DOUBLE => Self::Raw(ty, r.bytes(8, "json double")?),
            ty::STRING | ty::OPAQUE => {
                if ty == ty::OPAQUE {
                    r.skip(1, "json opaque type")?;
                }
                let n = super::json::varint(&mut r, "json value length")?;
                r.skip(n, "json value")?;
                Self::Raw(ty, data.get(..data.len().saturating_sub(r.left())).unwrap_or_default())
            }
            b => return Err(r.error("json type", ParseErrorKind::BadTag(b))),
        })
    }

    fn members(&mut self) -> Option<&mut Members<'a>> {
        if let Self::Container(members) = self { Some(members) } else { None }
    }

    /// Returns the container that the path's last leg applies to, and that leg.
    fn parent<'p>(&mut self, path: &'p [Leg<'a>]) -> Option<(&mut Members<'a>, &'p Leg<'a>)> {
        let (last, before) = path.split_last()?;
        Some((before.iter().try_fold(self, |node, leg| node.members()?.get_mut(leg))?.members()?, last))
    }

    /// Replaces the value at the path. Returns false if there is none.
    pub(super) fn replace(&mut self, path: &[Leg<'a>], value: Self) -> bool {
        self.parent(path).and_then(|(members, last)| members.get_mut(last)).map(|index| *index = value).is_some()
    }

    /// Adds a new object member, or inserts an array element before the one at the path. An index past the end appends.
    pub(super) fn insert(&mut self, path: &[Leg<'a>], value: Self, budget: &mut Budget) -> Result<bool, ParseError> {
        let Some((members, last)) = self.parent(path) else { return Ok(false) };
        let len = members.order.len();
        let (index, key) = match (last, members.stored.is_object) {
            (Leg::Member(name), true) => (members.search(name).and_then(Result::err), name.clone()),
            (Leg::Cell(_) | Leg::FromEnd(_), false) => (Some(cell(last, len).unwrap_or(0).min(len)), Cow::default()),
            _ => return Ok(false),
        };
        let Some(index) = index else { return Ok(false) };
        budget.moving(members.order.moved_by(index))?;
        members.own.insert(members.order.insert(index), (key, value));
        Ok(true)
    }

    /// Removes the value at the path. Returns false if there is none.
    pub(super) fn remove(&mut self, path: &[Leg<'a>], budget: &mut Budget) -> Result<bool, ParseError> {
        let Some((members, last)) = self.parent(path) else { return Ok(false) };
        let Some(index) = members.index(last) else { return Ok(false) };
        budget.moving(members.order.moved_by(index))?;
        Ok(members.order.remove(index).map(|number| members.own.remove(&number)).is_some())
    }

    /// Appends the document in the server's binary form. On an error nothing is appended.
    pub(super) fn write(&self, budget: &Budget, out: &mut Vec<u8>) -> Result<(), ParseError> {
        let start = out.len();
        let end = start.saturating_add(budget.bytes);
        let mut writer = Writer { out, end };

        writer.out.push(0);
        match writer.value(self, false, 0) {
            Ok(ty) => {
                writer.patch(start, &[ty]);
                Ok(())
            }
            Err(e) => {
                out.truncate(start);
                Err(match e {
                    WriteError::TooBig => error("json document", ParseErrorKind::Limit),
                    WriteError::Error(e) => e,
                })
            }
        }
    }
}

impl Budget {
    fn moving(&mut self, runs: usize) -> Result<(), ParseError> {
        self.moved = self.moved.checked_sub(runs).ok_or_else(|| error("json diffs", ParseErrorKind::Limit))?;
        Ok(())
    }
}

/// The index that `leg` selects in an array of length `len`. An index from the end gives `None` if it is out of range.
fn cell(leg: &Leg<'_>, len: usize) -> Option<usize> {
    match leg {
        Leg::Member(_) => None,
        Leg::Cell(i) => Some(*i),
        Leg::FromEnd(i) => len.checked_sub(1)?.checked_sub(*i),
    }
}

/// Why a value could not be written.
enum WriteError {
    /// The value does not fit the small format, so its container must use the large one.
    TooBig,
    Error(ParseError),
}

struct Writer<'o> {
    out: &'o mut Vec<u8>,
    end: usize,
}

impl Writer<'_> {
    fn patch(&mut self, at: usize, bytes: &[u8]) {
        let slot = at..at.saturating_add(bytes.len());
        if let Some(slot) = self.out.get_mut(slot) {
            slot.copy_from_slice(bytes);
        }
    }

    /// Writes a count, a size or an offset.
    fn number(&mut self, n: usize, large: bool, at: Option<usize>) -> Result<(), WriteError> {
        let bytes = u32::try_from(n).map_err(|_| WriteError::TooBig)?.to_le_bytes();
        let bytes = match large {
            true => bytes.as_slice(),
            false if n <= usize::from(u16::MAX) => bytes.get(..2).unwrap_or_default(),
            false => return Err(WriteError::TooBig),
        };
        match at {
            Some(at) => self.patch(at, bytes),
            None => self.out.extend_from_slice(bytes),
        }
        Ok(())
    }

    /// Appends a value without its type byte, which is returned.
    fn value(&mut self, node: &Node<'_>, small_parent: bool, depth: usize) -> Result<u8, WriteError> {
        if self.out.len() > self.end {
            return Err(WriteError::Error(error("json document", ParseErrorKind::Limit)));
        }

        let mut put = |ty: u8, bytes: &[u8]| {
            self.out.extend_from_slice(bytes);
            Ok(ty)
        };
        match node {
            Node::Literal(b) => put(ty::LITERAL, &[*b]),
            Node::Raw(ty, bytes) => put(*ty, bytes),
            Node::Int(n) => match (i16::try_from(*n), i32::try_from(*n)) {
                (Ok(n), _) => put(ty::INT16, &n.to_le_bytes()),
                (_, Ok(n)) => put(ty::INT32, &n.to_le_bytes()),
                _ => put(ty::INT64, &n.to_le_bytes()),
            },
            Node::UInt(n) => match (u16::try_from(*n), u32::try_from(*n)) {
                (Ok(n), _) => put(ty::UINT16, &n.to_le_bytes()),
                (_, Ok(n)) => put(ty::UINT32, &n.to_le_bytes()),
                _ => put(ty::UINT64, &n.to_le_bytes()),
            },
            Node::Container(members) => {
                if depth >= MAX_DEPTH {
                    return Err(WriteError::Error(error("json depth", ParseErrorKind::Limit)));
                }
                let (small, large) = match members.stored.is_object {
                    true => (ty::SMALL_OBJECT, ty::LARGE_OBJECT),
                    false => (ty::SMALL_ARRAY, ty::LARGE_ARRAY),
                };

                let start = self.out.len();
                match self.container(members, false, depth) {
                    Ok(()) => Ok(small),
                    Err(WriteError::TooBig) if !small_parent => {
                        self.out.truncate(start);
                        self.container(members, true, depth).map(|()| large)
                    }
                    Err(e) => Err(e),
                }
            }
        }
    }

    fn container(&mut self, members: &Members<'_>, large: bool, depth: usize) -> Result<(), WriteError> {
        let start = self.out.len();
        let count = members.order.len();
        let layout = Container { bytes: &[], is_object: members.stored.is_object, large, count };
        self.number(count, large, None)?;
        let size_at = self.out.len();
        self.number(0, large, None)?;

        let key_entries = count.saturating_mul(layout.key_entry());
        let value_entries = count.saturating_mul(layout.value_entry());
        let mut key_at = layout.head().saturating_add(key_entries).saturating_add(value_entries);
        for key in members.keys() {
            let key = key.map_err(WriteError::Error)?;
            let len = u16::try_from(key.len());
            let len = len.map_err(|_| WriteError::Error(error("json key length", ParseErrorKind::Limit)))?;
            self.number(key_at, large, None)?;
            self.out.extend_from_slice(&len.to_le_bytes());
            key_at = key_at.saturating_add(key.len());
        }

        // Many keys can share one offset in the input, so limit the output.
        if start.saturating_add(key_at) > self.end {
            return Err(WriteError::Error(error("json document", ParseErrorKind::Limit)));
        }

        let mut entry = self.out.len();
        self.out.resize(entry.saturating_add(value_entries), 0);
        members.keys().flatten().for_each(|key| self.out.extend_from_slice(key));
        let depth = depth.saturating_add(1);
        for number in members.order.ids() {
            let member = members.value(number).map_err(WriteError::Error)?;
            self.member(&member, start, entry, large, depth)?;
            entry = entry.saturating_add(layout.value_entry());
        }

        let size = self.out.len().saturating_sub(start);
        self.number(size, large, Some(size_at))
    }

    /// Writes a member's entry, and appends its value unless it is inlined.
    fn member(
        &mut self,
        node: &Node<'_>,
        start: usize,
        entry: usize,
        large: bool,
        depth: usize,
    ) -> Result<(), WriteError> {
        let inlined = match *node {
            Node::Literal(b) => Some((ty::LITERAL, i32::from(b))),
            Node::Int(n) => match (i16::try_from(n), i32::try_from(n)) {
                (Ok(n), _) => Some((ty::INT16, i32::from(n))),
                (_, Ok(n)) if large => Some((ty::INT32, n)),
                _ => None,
            },
            Node::UInt(n) => match (u16::try_from(n), u32::try_from(n)) {
                (Ok(n), _) => Some((ty::UINT16, i32::from(n))),
                (_, Ok(n)) if large => Some((ty::UINT32, n.cast_signed())),
                _ => None,
            },
            _ => None,
        };

        let value_at = entry.saturating_add(1);
        if let Some((ty, value)) = inlined {
            let bytes = value.to_le_bytes();
            self.patch(entry, &[ty]);
            self.patch(value_at, bytes.get(..if large { 4 } else { 2 }).unwrap_or_default());
            return Ok(());
        }

        let offset = self.out.len().saturating_sub(start);
        self.number(offset, large, Some(value_at))?;
        let ty = self.value(node, !large, depth)?;
        self.patch(entry, &[ty]);
        Ok(())
    }
}
