//! The FE's limits on the size of one expression: `expr_children_limit` and `expr_depth_limit`, with their defaults.

use super::Fail;
use super::exec::detail;
use super::expr::Expr;
use super::query::Select;

/// The most leaves in a whole expression, although the setting speaks of children.
const MAX_LEAVES: usize = 10_000;
const MAX_DEPTH: usize = 3_000;
/// The leaves that the planner adds to a `WHERE` before it checks the size, among them those of the delete sign.
const ADDED_TO_FILTER: usize = 4;

/// Checks each expression of a query.
pub(super) fn check(select: &Select) -> Result<(), Fail> {
    let items = select.items.iter().map(|item| &item.expr);
    let order = select.order.iter().map(|(by, _)| by);
    items.chain(&select.group).chain(order).try_for_each(|expr| check_expression(expr, 0))?;
    select.filter.iter().try_for_each(|filter| check_expression(filter, ADDED_TO_FILTER))
}

fn check_expression(whole: &Expr, added_leaves: usize) -> Result<(), Fail> {
    let mut leaves = added_leaves;
    let mut pending = vec![(whole, 1)];
    while let Some((expr, depth)) = pending.pop() {
        if depth > MAX_DEPTH {
            return Err(detail(format!("Exceeded the maximum depth of an expression tree ({MAX_DEPTH}).")));
        }

        let children = children(expr);
        leaves += usize::from(children.is_empty());
        for child in children {
            // The FE does not nest a chain of ANDs or ORs term by term.
            let is_chain =
                matches!((expr, child), (Expr::Binary(a @ ("AND" | "OR"), ..), Expr::Binary(b, ..)) if a == b);
            pending.push((child, depth + usize::from(!is_chain)));
        }
    }

    if leaves > MAX_LEAVES {
        return Err(detail(format!("Exceeded the maximum children of an expression tree ({MAX_LEAVES}).")));
    }
    Ok(())
}

fn children(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Call(_, arguments) => arguments.iter().collect(),
        Expr::Cast(inner, _) | Expr::Not(inner) | Expr::Negative(inner) | Expr::IsNull(inner) => vec![inner],
        Expr::InSelect(inner, _) => vec![inner],
        Expr::In(inner, list) => [&**inner].into_iter().chain(list).collect(),
        Expr::Binary(_, left, right) | Expr::Like(left, right) => vec![left, right],
        _ => Vec::new(),
    }
}
