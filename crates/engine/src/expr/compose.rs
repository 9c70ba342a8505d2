//! Builds one expression from several.

use super::parse::{MAX_NODES, call, too_complex};
use super::syntax::{Expr, Func, Kind, Mistake};

impl Expr {
    /// Returns `self AND other`.
    pub(crate) fn and(&self, other: &Self) -> Self {
        Self {
            kind: Kind::Call(Func::And, vec![self.clone(), other.clone()]),
            at: self.at,
            height: self.height.max(other.height).saturating_add(1),
            nodes: self.nodes.saturating_add(other.nodes).saturating_add(1),
            dashes: None,
        }
    }

    /// Replaces each column for which `with` has an expression. The columns of that expression are not replaced again.
    ///
    /// # Errors
    /// The result would be too large or nested too deeply.
    pub(crate) fn substituted(&self, with: &dyn Fn(&str) -> Option<Self>) -> Result<Self, String> {
        self.substitute(with, &mut 0).map_err(|mistake| mistake.message)
    }

    fn substitute(&self, with: &dyn Fn(&str) -> Option<Self>, inserted: &mut usize) -> Result<Self, Mistake> {
        let expr = match &self.kind {
            Kind::Call(func, args) => {
                call(self.at, *func, args.iter().map(|arg| arg.substitute(with, inserted)).collect::<Result<_, _>>()?)?
            }
            Kind::Column(name) => {
                let expr = with(name).unwrap_or_else(|| self.clone());
                *inserted = inserted.saturating_add(expr.nodes);
                if *inserted > MAX_NODES {
                    return Err(too_complex(self.at));
                }
                expr
            }
            _ => self.clone(),
        };
        Ok(Self { at: self.at, dashes: self.dashes.or(expr.dashes), ..expr })
    }
}
