//! Warns about expressions that the source server may evaluate differently, and suggests how to rewrite them.

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};

use super::corrected::is_ascii;
use super::node::{Detail, Node, Op};
use super::pattern::Pattern;
use super::syntax::{CastType, Dashes, Expr, Func};
use super::types::Type;

/// In MariaDB, a NO PAD collation's ID is this offset plus the ID of its PAD SPACE counterpart.
const NO_PAD: u16 = 1024;

const fn is_binary(collation: u16) -> bool {
    collation < 2 * NO_PAD
        && matches!(collation % NO_PAD, 43 | 46 | 47 | 50 | 53 | 55 | 58 | 61..=75 | 77..=91 | 93 | 96 | 98 | 249 | 309)
}

const fn is_case_sensitive(collation: u16) -> bool {
    is_binary(collation) || matches!(collation, 49 | 278..=304 | 307)
}

const fn ignores_trailing_spaces(collation: u16) -> bool {
    !matches!(collation, 63 | 255..=323 | NO_PAD..2048)
}

/// A column that contributes text to a value, and the functions applied to it.
struct Source<'n> {
    column: &'n Column,
    /// The last call of `lower` or `upper`.
    folded: Option<Func>,
    trimmed: bool,
}

fn sources(node: &Node) -> Vec<Source<'_>> {
    match &node.op {
        _ if !matches!(node.ty, Type::Text { .. }) => Vec::new(),
        Op::Column(_, column) if column.charset != Charset::Binary && column.ty != ColumnType::Json => {
            let trimmed =
                matches!(column.ty, ColumnType::Char { .. } | ColumnType::Enum { .. } | ColumnType::Set { .. });
            vec![Source { column, folded: None, trimmed }]
        }
        Op::Call(func, _) if !func.is_digest() => node
            .operands()
            .flat_map(sources)
            .map(|source| match func {
                Func::Lower | Func::Upper => Source { folded: Some(*func), ..source },
                Func::Trim | Func::Rtrim => Source { trimmed: true, ..source },
                _ => source,
            })
            .collect(),
        _ => Vec::new(),
    }
}

struct Warnings<'t> {
    table: &'t TableSchema,
    found: Vec<String>,
}

/// Returns the warnings for an expression. Each is worded to follow the setting's configuration key in a sentence.
pub(super) fn of(expr: &Expr, root: &Node, table: &TableSchema) -> Vec<String> {
    let mut warnings = Warnings { table, found: Vec::new() };
    if expr.has_dashes(Dashes::MinusSigns) {
        warnings
            .add("has \"-- \", which is read as two minus signs here, but starts a comment in MySQL. Write \"- -\"");
    }
    if let (Some(Func::Cast(CastType::VarChar(n)) | Func::TryCast(CastType::VarChar(n))), [arg]) =
        (root.func(), root.args())
        && !is_ascii(arg)
        && arg.chars().saturating_mul(4) > n
    {
        warnings.add(format!(
            "cuts text to {n} bytes, the size of its Doris column. Use left(x, {n}) to keep {n} characters"
        ));
    }
    root.all().for_each(|node| warnings.call(node));
    warnings.found
}

impl Warnings<'_> {
    fn add(&mut self, warning: impl Into<String>) {
        let warning = warning.into();
        if !self.found.contains(&warning) {
            self.found.push(warning);
        }
    }

    fn name(&self, column: &Column) -> String {
        format!("{}.{}.{}", self.table.database, self.table.table, column.name)
    }

    fn call(&mut self, node: &Node) {
        let Some(func) = node.func() else { return };
        let args @ [first, ..] = node.args() else { return };
        match func {
            _ if func.is_comparison() => {
                self.collation(func, args);
                self.comparison(args);
            }
            Func::Like | Func::FindInSet => self.collation(func, args),
            Func::Regexp => {
                self.collation(func, args);
                self.pattern(first, args.last().and_then(Node::text_literal).unwrap_or_default());
            }
Func::DateFormat if args.last().and_then(Node::text_literal).is_some_and(|format| !format.contains('%')) => self.add("has a date format without any %, so every row gets the same text. Use MySQL's specifiers, as in '%Y-%m-%d'"),
            Func::And | Func::Case => self.scaled_float(func, args),
            Func::Cast(_) if first.ty == Type::Bytes && !first.legacy => self
                .add("converts binary data to hex. Set binary = \"text\" if it holds text, or else use lower(hex(x))"),
            Func::Length | Func::Md5 | Func::Sha256 => self.encoding(func, first),
            _ => {}
        }
        if matches!(func, Func::Cast(_) | Func::TryCast(_) | Func::Md5 | Func::Sha256) {
            self.conversion(first, node.ty);
        }
    }

    fn collation(&mut self, func: Func, args: &[Node]) {
        let literals: Vec<&str> = args.iter().filter_map(Node::text_literal).collect();
        let only_literals = args.iter().filter(|arg| !matches!(arg.op, Op::Text(_) | Op::Null)).count() == 1;
        let is_ordered = func.is_comparison() && !func.is_equality();
        let has = |wanted: fn(char) -> bool| literals.iter().any(|text| text.contains(wanted));
        let is_caseless = only_literals && !is_ordered && !has(char::is_alphabetic)
            || func == Func::Regexp && literals.iter().any(|pattern| pattern.starts_with("(?i)"));
        let names_labels = args.iter().filter_map(Node::column).any(|column| match &column.ty {
            ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. } => {
                literals.iter().all(|text| labels.iter().any(|label| label == text))
            }
            _ => false,
        });
        if only_literals && names_labels && (func.is_equality() || func == Func::FindInSet) {
            return;
        }
        if only_literals
            && let Some(warning) = args.iter().find_map(|arg| self.unknown_label(func, arg.column()?, &literals))
        {
            return self.add(warning);
        }
        let has_upper = has(char::is_uppercase);
        let has_lower = has(char::is_lowercase);
        let is_padded = literals.iter().any(|text| text.ends_with(' '));
        for Source { column, folded, trimmed } in args.iter().flat_map(sources) {
            let name = self.name(column);
            let ignores_case = !is_case_sensitive(column.collation) && !is_caseless;
            match folded {
                None if ignores_case => self.add(format!(
                    "compares text byte by byte, as Doris does, but the source may ignore case in {name}. Use lower() \
                     if 'a' should equal 'A'"
                )),
                Some(fold)
                    if ignores_case
                        && func != Func::Regexp
                        && if fold == Func::Lower { has_upper } else { has_lower } =>
                {
                    self.add(format!(
                        "compares {0}() of {name} with text in another case. Write that text in {0} case",
                        fold.name()
                    ))
                }
                None if is_ordered && !is_binary(column.collation) => self.add(format!(
                    "orders {name} by its bytes, but the source does not. Use lower() if 'a' should precede 'B'"
                )),
                _ if func.is_comparison() && ignores_trailing_spaces(column.collation) && (!trimmed || is_padded) => {
                    self.add(format!(
                        "compares trailing spaces, as Doris does, but the source may ignore them in {name}. Use \
                         rtrim() if 'a' should equal 'a '"
                    ))
                }
                _ => {}
            }
        }
    }

    /// The warning for a literal that is no label of an ENUM or SET, even if case and trailing spaces are ignored.
    fn unknown_label(&self, func: Func, column: &Column, literals: &[&str]) -> Option<String> {
        let labels = match &column.ty {
            ColumnType::Enum { labels, .. } if func.is_equality() => labels,
            ColumnType::Set { labels, .. } if func.is_equality() || func == Func::FindInSet => labels,
            _ => return None,
        };
        let is_label =
            |text: &str| text.is_empty() || labels.iter().any(|it| it.to_lowercase() == text.trim_end().to_lowercase());
        let is_set = matches!(column.ty, ColumnType::Set { .. });
        let unknown =
            literals.iter().flat_map(|text| text.split(move |c| is_set && c == ',')).find(|text| !is_label(text))?;
        let nearest = labels.iter().min_by_key(|label| strsim::osa_distance(label, unknown))?;
        Some(format!(
            "compares {} with '{unknown}', which is not one of its labels. The closest is '{nearest}'",
            self.name(column)
        ))
    }

    fn comparison(&mut self, args: &[Node]) {
        let has_short_year = args.iter().any(|arg| matches!(arg.integer_literal(), Some(1..100)));
        for column in args.iter().filter_map(Node::column) {
            let name = self.name(column);
            match column.ty {
                ColumnType::Json => self.add(format!(
                    "compares the text of {name}, but the source compares JSON values. Use json_value(), or \
                     CAST(x AS CHAR) to compare the text in both"
                )),
                ColumnType::Year if has_short_year => {
                    self.add(format!("compares {name} with a two-digit year. Write all four digits"))
                }
                _ => {}
            }
        }
    }

    /// The parser rewrites BETWEEN and `CASE x WHEN` into comparisons. Such comparisons can be recognized only by their
    /// byte offsets in the expression's text.
    fn scaled_float(&mut self, func: Func, args: &[Node]) {
        let is_scaled =
            |arg: &&Node| matches!(arg.detail, Detail::Tolerance(_)) && !arg.args().iter().any(Node::is_small_integer);
        let is_rewritten = |arg: &Node| match (func, args, arg.args()) {
            (Func::And, [low, high], _) => {
                low.at == high.at && (low.func(), high.func()) == (Some(Func::Ge), Some(Func::Le))
            }
            (Func::Case, _, [_, when]) => when.at == arg.at,
            _ => false,
        };
        if args.iter().filter(is_scaled).any(is_rewritten) {
            self.add(
                "compares a FLOAT(M,D) or DOUBLE(M,D) at its scale, which MySQL does not do in BETWEEN and CASE x \
                 WHEN. Use >=, <= and =",
            );
        }
    }

    fn pattern(&mut self, text: &Node, pattern: &str) {
        if let Ok(Pattern { difference: Some(what), .. }) = Pattern::compile(pattern) {
            self.add(format!(
                "has a regular expression with {what}, which MySQL may match differently. Write it without that"
            ));
        }
        let has_class =
            ["\\w", "\\W", "\\b", "\\B", "\\d", "\\D", "\\s", "\\S", "[:"].iter().any(|class| pattern.contains(class));
        if !is_ascii(text)
            && (has_class
                || pattern.contains("(?i")
                    && (!pattern.is_ascii() || ["\\x", "\\u", "\\U"].iter().any(|code| pattern.contains(code))))
        {
            self.add(
                "has a regular expression whose classes or (?i) cover only ASCII, but the source's cover Unicode. List \
                 the characters, as in [0-9a-zé]",
            );
        }
    }

    fn encoding(&mut self, func: Func, arg: &Node) {
        for Source { column, .. } in sources(arg) {
            if !column.charset.is_utf8() && column.charset != Charset::Ascii {
                let advice = if func == Func::Length {
                    "Use char_length()"
                } else {
                    "For equal digests, use CONVERT(x USING utf8mb4) at the source"
                };
                let func = func.name();
                let name = self.name(column);
                let charset = column.charset;
                self.add(format!("applies {func}() to {name} in UTF-8, but the source uses {charset}. {advice}"));
            }
        }
    }

    fn conversion(&mut self, arg: &Node, to: Type) {
        let is_text = matches!(to, Type::Text { .. });
        let is_uneven = |result: &Node| {
            result.ty != Type::Null && (result.decimals() != arg.decimals() || result.declared.zerofill.is_some())
        };
        if is_text && arg.func() == Some(Func::Case) && arg.operands().any(is_uneven) {
            self.add("writes all results of if() or CASE in one format, but the source does not. CAST each AS CHAR");
        }
        let Some(column) = arg.column() else { return };
        let (difference, advice) = match column.ty {
            ColumnType::Float if is_text && arg.declared.decimals.is_none() => {
                ("with all its digits, but the source writes 6", "Use CAST(x AS DECIMAL(p, s)) first")
            }
            ColumnType::Bit { .. } if is_text => ("as a number, but the source uses its bytes", "Use x + 0"),
            ColumnType::Enum { .. } | ColumnType::Set { .. } if matches!(to, Type::Number { .. } | Type::Float) => {
                ("by its label, but the source uses its number", "Use CAST(x AS CHAR) first")
            }
            _ => return,
        };
        self.add(format!("converts {} {difference}. {advice}", self.name(column)));
    }
}
