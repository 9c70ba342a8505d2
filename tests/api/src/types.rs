//! Types, bounds and generics as source text.

use serde_json::Value;

use crate::Crate;
use crate::names::{Names, list, text, variant};

/// The context in which a type appears.
#[derive(Clone, Default)]
pub(crate) struct Place {
    /// The `Self` type.
    pub(crate) own: String,
    /// The name for elided lifetimes, if elision would resolve differently in the generated code.
    pub(crate) elided: Option<String>,
}

pub(crate) struct Types<'a> {
    pub(crate) from: &'a Crate,
    pub(crate) names: Names<'a>,
}

/// Generic parameters and `where` clauses of a function, type or impl.
#[derive(Clone, Default)]
pub(crate) struct Generics {
    pub(crate) lifetimes: Vec<String>,
    pub(crate) types: Vec<String>,
    pub(crate) conditions: Vec<String>,
}

impl Generics {
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.lifetimes.extend(other.lifetimes);
        self.types.extend(other.types);
        self.conditions.extend(other.conditions);
        self
    }

    pub(crate) fn parameters(&self) -> String {
        let all: Vec<&str> = self.lifetimes.iter().chain(&self.types).map(String::as_str).collect();
        if all.is_empty() { String::new() } else { format!("<{}>", all.join(", ")) }
    }

    /// The parameters as an argument list, without bounds.
    pub(crate) fn arguments(&self) -> String {
        let name = |p: &String| p.trim_start_matches("const ").split(':').next().unwrap_or_default().to_owned();
        let all: Vec<String> = self.lifetimes.iter().chain(&self.types).map(name).collect();
        if all.is_empty() { String::new() } else { format!("<{}>", all.join(", ")) }
    }

    pub(crate) fn conditions(&self) -> String {
        if self.conditions.is_empty() { String::new() } else { format!(" where {}", self.conditions.join(", ")) }
    }
}

impl Types<'_> {
    pub(crate) fn name(&mut self, id: &Value) -> String {
        self.names.of(self.from, id)
    }

    fn lifetime(lifetime: &Value, place: &Place) -> String {
        match (lifetime.as_str(), &place.elided) {
            (None | Some("'_"), Some(name)) => name.clone(),
            (Some(name), _) => name.to_owned(),
            (None, None) => String::new(),
        }
    }

    pub(crate) fn all(&mut self, types: &Value, place: &Place) -> Vec<String> {
        list(types).iter().map(|ty| self.of(ty, place)).collect()
    }

    pub(crate) fn of(&mut self, ty: &Value, place: &Place) -> String {
        let (kind, of) = variant(ty);
        match kind {
            "resolved_path" => self.path(of, place),
            "generic" if of == "Self" => place.own.clone(),
            "primitive" if of == "never" => "!".to_owned(),
            "generic" | "primitive" => text(of).to_owned(),
            "tuple" => match &self.all(of, place)[..] {
                [one] => format!("({one},)"),
                all => format!("({})", all.join(", ")),
            },
            "slice" => format!("[{}]", self.of(of, place)),
            "array" => format!("[{}; {}]", self.of(&of["type"], place), text(&of["len"])),
            "borrowed_ref" => {
                let lifetime = Self::lifetime(&of["lifetime"], place);
                let space = if lifetime.is_empty() { "" } else { " " };
                let mutable = if of["is_mutable"] == true { "mut " } else { "" };
                let to = self.of(&of["type"], place);
                let several = (to.starts_with("dyn ") || to.starts_with("impl ")) && to.contains(" + ");
                let to = if several { format!("({to})") } else { to };
                format!("&{lifetime}{space}{mutable}{to}")
            }
            "impl_trait" => format!("impl {}", self.bounds(of, place)),
            "dyn_trait" => {
                let mut bounds: Vec<String> = list(&of["traits"]).iter().map(|t| self.polymorphic(t, place)).collect();
                bounds.extend(of["lifetime"].as_str().map(|_| Self::lifetime(&of["lifetime"], place)));
                format!("dyn {}", bounds.join(" + "))
            }
            "qualified_path" => {
                let own = self.of(&of["self_type"], place);
                match &of["trait"] {
                    Value::Null => format!("{own}::{}", text(&of["name"])),
                    of_trait => format!("<{own} as {}>::{}", self.path(of_trait, place), text(&of["name"])),
                }
            }
            "function_pointer" => {
                let inputs: Vec<String> = list(&of["sig"]["inputs"])
                    .iter()
                    .map(|input| self.of(&input[1], &Place { elided: None, ..place.clone() }))
                    .collect();
                format!("fn({}){}", inputs.join(", "), self.output(&of["sig"]["output"], place))
            }
            _ => panic!("a type that is new here: {ty}"),
        }
    }

    pub(crate) fn output(&mut self, output: &Value, place: &Place) -> String {
        if output.is_null() { String::new() } else { format!(" -> {}", self.of(output, place)) }
    }

    /// A path to a type or a trait, with its arguments.
    pub(crate) fn path(&mut self, path: &Value, place: &Place) -> String {
        let name = match text(&path["path"]) {
            // These two types are exported by a hidden module, which rustdoc's JSON omits.
            name @ ("Layout" | "SinkKey") if self.from.name == "millstream_doris_sink" => {
                format!("millstream_doris_sink::verify::{name}")
            }
            _ => self.name(&path["id"]),
        };
        format!("{name}{}", self.arguments(&path["args"], place, &[]))
    }

    pub(crate) fn arguments(&mut self, args: &Value, place: &Place, more: &[String]) -> String {
        let (kind, args) = variant(args);
        if kind == "parenthesized" {
            let inside = Place { elided: None, ..place.clone() };
            return format!(
                "({}){}",
                self.all(&args["inputs"], &inside).join(", "),
                self.output(&args["output"], &inside)
            );
        }
        let mut all: Vec<String> = list(&args["args"])
            .iter()
            .map(|arg| match variant(arg) {
                ("lifetime", name) => Self::lifetime(name, place),
                ("type", ty) => self.of(ty, place),
                ("const", value) => text(&value["expr"]).to_owned(),
                _ => "_".to_owned(),
            })
            .collect();
        for one in list(&args["constraints"]) {
            let name = text(&one["name"]);
            all.push(match variant(&one["binding"]) {
                ("equality", to) => format!("{name} = {}", self.of(&to["type"], place)),
                (_, bounds) => format!("{name}: {}", self.bounds(bounds, place)),
            });
        }
        all.extend_from_slice(more);
        if all.is_empty() { String::new() } else { format!("<{}>", all.join(", ")) }
    }

    fn polymorphic(&mut self, bound: &Value, place: &Place) -> String {
        let over: Vec<&str> = list(&bound["generic_params"]).iter().map(|p| text(&p["name"])).collect();
        let over = if over.is_empty() { String::new() } else { format!("for<{}> ", over.join(", ")) };
        format!("{over}{}", self.path(&bound["trait"], place))
    }

    pub(crate) fn bounds(&mut self, bounds: &Value, place: &Place) -> String {
        let one = |bound: &Value| match variant(bound) {
            ("trait_bound", of) => {
                format!("{}{}", if of["modifier"] == "maybe" { "?" } else { "" }, self.polymorphic(of, place))
            }
            ("outlives", lifetime) => Self::lifetime(lifetime, place),
            (_, captured) => {
                let captured: Vec<&str> = list(captured).iter().map(|one| text(variant(one).1)).collect();
                format!("use<{}>", captured.join(", "))
            }
        };
        list(bounds).iter().map(one).collect::<Vec<_>>().join(" + ")
    }

    pub(crate) fn generics(&mut self, generics: &Value, place: &Place) -> Generics {
        let mut out = Generics::default();
        for one in list(&generics["params"]) {
            let name = text(&one["name"]);
            match variant(&one["kind"]) {
                ("lifetime", of) => {
                    let outlives: Vec<&str> = list(&of["outlives"]).iter().map(text).collect();
                    let bound = if outlives.is_empty() { String::new() } else { format!(": {}", outlives.join(" + ")) };
                    out.lifetimes.push(format!("{name}{bound}"));
                }
                ("type", of) if of["is_synthetic"] == true => {}
                ("type", of) => {
                    let bounds = self.bounds(&of["bounds"], place);
                    out.types.push(if bounds.is_empty() { name.to_owned() } else { format!("{name}: {bounds}") });
                }
                (_, of) => out.types.push(format!("const {name}: {}", self.of(&of["type"], place))),
            }
        }
        for one in list(&generics["where_predicates"]) {
            out.conditions.push(match variant(one) {
                ("bound_predicate", of) => {
                    format!("{}: {}", self.of(&of["type"], place), self.bounds(&of["bounds"], place))
                }
                ("lifetime_predicate", of) => {
                    let outlives: Vec<&str> = list(&of["outlives"]).iter().map(text).collect();
                    format!("{}: {}", text(&of["lifetime"]), outlives.join(" + "))
                }
                _ => panic!("a condition that is new here: {one}"),
            });
        }
        out
    }
}
