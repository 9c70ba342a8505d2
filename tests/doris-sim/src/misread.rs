//! Faults of a cluster that understands a request differently from how it was sent, and reports no error.

use super::Shared;
use super::http1::Head;
use super::knob::{Fault, Part, Side};

/// `text` with every `from` replaced by `to`.
fn replaced(text: &[u8], from: &str, to: &str) -> Vec<u8> {
    String::from_utf8_lossy(text).replace(from, to).into_bytes()
}

impl Shared {
    /// Applies the first matching `Fault::Misread` to `text`. Returns `None` if none matches.
    fn misread(&self, part: Part, table: &str, text: &[u8]) -> Option<Vec<u8>> {
        self.knob(table, "", |fault| match fault {
            Fault::Misread { part: of, from, to } if *of == part => {
                String::from_utf8_lossy(text).contains(from.as_str()).then(|| replaced(text, from, to))
            }
            _ => None,
        })
    }

    /// The statement that is run in place of `sql`.
    pub(crate) fn misread_statement(&self, sql: &str) -> Option<String> {
        String::from_utf8(self.misread(Part::Statement, sql, sql.as_bytes())?).ok()
    }

    pub(crate) fn ignores_statement(&self, sql: &str) -> bool {
        let is_it = |fault: &Fault| matches!(fault, Fault::IgnoreStatement { containing } if sql.contains(containing));
        self.knob(sql, "", |fault| is_it(fault).then_some(())).is_some()
    }

    /// Applies [`Fault::DropHeaders`].
    pub(crate) fn behind_proxy(&self, side: Side, mut head: Head) -> Head {
        let (table, label) = super::be::scope(&head);
        let dropped = self.knob(&table, &label, |fault| match fault {
            Fault::DropHeaders { at, containing } if *at == side => Some(containing.clone()),
            _ => None,
        });
        head.headers.retain(|(name, _)| dropped.as_ref().is_none_or(|part| !name.to_lowercase().contains(part)));
        head
    }

    /// The head that a BE sees. Each header is matched as `name: value`.
    pub(crate) fn misread_head(&self, mut head: Head) -> Head {
        let (table, _) = super::be::scope(&head);
        for (name, value) in &mut head.headers {
            let line = self.misread(Part::Header, &table, format!("{name}: {value}").as_bytes());
            if let Some((new_name, new_value)) = String::from_utf8_lossy(&line.unwrap_or_default()).split_once(": ") {
                (*name, *value) = (new_name.to_owned(), new_value.to_owned());
            }
        }
        head
    }

    /// Whether a load's body has to be read whole, for [`Self::misread_body`].
    pub(crate) fn misreads_bodies(&self, table: &str) -> bool {
        self.standing(table, |fault| matches!(fault, Fault::Misread { part: Part::Body, .. }).then_some(())).is_some()
    }

    pub(crate) fn misread_body(&self, table: &str, body: Vec<u8>) -> Vec<u8> {
        self.misread(Part::Body, table, &body).unwrap_or(body)
    }
}
