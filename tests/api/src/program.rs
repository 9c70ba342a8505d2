//! Generates the code that exercises each kind of item.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::Crate;
use crate::names::{HIDDEN, Names, list, text, variant};
use crate::types::{Generics, Place, Types};

/// The start of every generated file.
pub(crate) const HEADER: &str = "// Written by .ci/api: do not edit.\n\nuse super::is;\n";

/// Structs that gain fields with the `mutants` feature, which our tests enable. The generated program cannot construct
/// them or rely on their functions being `const`.
const WIDENED: &[&str] = &["Fence", "Rules", "RunOptions", "WatermarkReader"];

/// Functions whose futures are not `Send`.
const NOT_SEND: &[&str] = &["millstream_engine::pipeline::run", "millstream_engine::pipeline::run_over"];

/// Traits that are irrelevant to users or implied by other traits.
const UNCHECKED: &[&str] = &[
    "StructuralPartialEq",
    "Freeze",
    "UnsafeUnpin",
    "RefUnwindSafe",
    "UnwindSafe",
    "Drop",
    "CommandFactory",
    "FromArgMatches",
    "Body",
    "Flags",
    "PublicFlags",
];

/// Pairs of a trait and a trait that it implies.
const IMPLIED: &[(&str, &str)] = &[
    ("Copy", "Clone"),
    ("Eq", "PartialEq"),
    ("Ord", "PartialOrd"),
    ("Ord", "Eq"),
    ("Error", "Debug"),
    ("Error", "Display"),
];

pub(crate) fn write(from: &Crate, crates: &[Crate]) -> String {
    let mut program = Program { types: Types { from, names: Names::new(crates) }, out: String::new() };
    let mut items: Vec<_> = from.public.iter().collect();
    items.sort_by_key(|(_, paths)| &paths[0]);
    let mut others: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, paths) in items {
        program.item(&from.index[id.to_string()], &paths[0]);
        for path in paths.iter().skip(1) {
            let (module, name) = (path[..path.len() - 1].join("::"), &path[path.len() - 1]);
            others.entry(module).or_default().push(format!("{name} as _"));
        }
    }
    let Program { types, out } = program;
    format!("{HEADER}{}{}\n{out}", types.names.imports(), lines(&others))
}

/// One `use` statement per module.
pub(crate) fn lines(names: &BTreeMap<String, Vec<String>>) -> String {
    names.iter().map(|(module, names)| format!("use {module}::{{{}}};\n", names.join(", "))).collect()
}

struct Program<'a> {
    types: Types<'a>,
    out: String,
}

/// Names the `'_` lifetimes in an impl header, so that a function can declare them.
fn name_lifetimes(value: &Value, named: &mut Vec<String>) -> Value {
    match value {
        Value::String(s) if s == "'_" => {
            named.push(format!("'_{}", named.len()));
            Value::String(named.last().cloned().unwrap_or_default())
        }
        Value::Array(all) => all.iter().map(|one| name_lifetimes(one, named)).collect(),
        Value::Object(all) => all.iter().map(|(k, v)| (k.clone(), name_lifetimes(v, named))).collect(),
        _ => value.clone(),
    }
}

impl Program<'_> {
    fn line(&mut self, line: &str) {
        if line.contains(HIDDEN) {
            return eprintln!("not pinned: {line}");
        }
        self.out.push_str(line);
        self.out.push('\n');
    }

    fn item(&mut self, item: &Value, path: &[String]) {
        let whole = path.join("::");
        let (kind, of) = variant(&item["inner"]);
        if kind == "variant" {
            return;
        }
        self.out.push_str(&format!("const _: () = {{ // {whole}\n"));
        match kind {
            "function" => self.function(&whole, text(&item["name"]), of, Generics::default(), ""),
            "constant" | "static" => {
                let ty = self.types.of(&of["type"], &Place::default());
                self.line(&format!("const C: {ty} = {whole};"));
            }
            "struct" | "enum" => self.data(item, of, path),
            "trait" => self.of_trait(item, of, path),
            "type_alias" => {
                let generics = self.types.generics(&of["generics"], &Place::default());
                let (name, to) = (self.types.names.short(path), self.types.of(&of["type"], &Place::default()));
                let (parameters, arguments) = (generics.parameters(), generics.arguments());
                self.line(&format!("fn alias{parameters}(x: {name}{arguments}) -> {to} {{ x }}"));
            }
            // A re-export from another crate.
            "" => self.line(&format!("use {whole} as _x;")),
            _ => panic!("a kind of item that is new here: {whole}: {kind}"),
        }
        self.out.push_str("};\n");
    }

    /// Generates a wrapper with the same signature that calls the function. `own` is the `Self` type.
    fn function(&mut self, call: &str, name: &str, of: &Value, outer: Generics, own: &str) {
        let (sig, header) = (&of["sig"], &of["header"]);
        let mut place = Place { own: own.to_owned(), elided: None };
        let mut generics = self.types.generics(&of["generics"], &place);
        let inputs = list(&sig["inputs"]);
        let own_reference = inputs.first().filter(|input| input[0] == "self").map(|input| &input[1]["borrowed_ref"]);
        let own_lifetime =
            own_reference.filter(|of| of.is_object()).map(|of| of["lifetime"].as_str().unwrap_or("'own").to_owned());

        place.elided = own_lifetime;
        let mut output = if sig["output"].is_null() { "()".to_owned() } else { self.types.of(&sig["output"], &place) };
        let used = output.contains("'own");
        if used {
            generics.lifetimes.insert(0, "'own".to_owned());
        }
        let mut parameters = Vec::new();
        for (input, letter) in inputs.iter().zip('a'..) {
            place.elided = if used && input[0] == "self" { Some("'own".to_owned()) } else { None };
            parameters.push(format!("{letter}: {}", self.types.of(&input[1], &place)));
        }
        if header["is_async"] == true {
            let future = self.types.names.short(&["std", "future", "Future"].map(str::to_owned));
            // An `impl Trait` parameter may not be `Send`, and then neither is the future.
            let send = !NOT_SEND.contains(&call) && !parameters.iter().any(|p| p.contains(": impl "));
            output = format!("impl {future}<Output = {output}>{}", if send { " + Send" } else { "" });
        }
        let generics = outer.and(generics);
        let letters: Vec<String> = ('a'..).take(inputs.len()).map(String::from).collect();
        self.line(&format!(
            "{}fn {name}{}({}) -> {output}{} {{ {call}({}) }}",
            if header["is_const"] == true && !WIDENED.contains(&own) { "const " } else { "" },
            generics.parameters(),
            parameters.join(", "),
            generics.conditions(),
            letters.join(", "),
        ));
    }

    fn data(&mut self, item: &Value, of: &Value, path: &[String]) {
        let place = Place::default();
        let generics = self.types.generics(&of["generics"], &place);
        let name = self.types.names.short(path);
        let own = format!("{name}{}", generics.arguments());
        let open = list(&item["attrs"]).iter().any(|a| a == "non_exhaustive");
        let (parameters, conditions) = (generics.parameters(), generics.conditions());

        if variant(&item["inner"]).0 == "enum" {
            let mut arms = Vec::new();
            for id in list(&of["variants"]) {
                let one = &self.types.from.index[id.to_string()];
                let closed = !list(&one["attrs"]).iter().any(|a| a == "non_exhaustive");
                let path = format!("{name}::{}", text(&one["name"]));
                let inner = variant(&one["inner"]).1;
                arms.push(if closed { self.shape(&path, inner, true).0 } else { self.open_variant(&path, inner) });
            }
            if open {
                arms.push("x => x".to_owned());
            }
            self.line(&format!("fn variants{parameters}(x: {own}) -> {own}{conditions} {{"));
            self.line("match x {");
            for arm in arms {
                self.line(&format!("{arm},"));
            }
            self.line("} }");
        } else {
            let (arm, fields) = self.shape(&name, of, !open && !WIDENED.contains(&name.as_str()));
            if !arm.is_empty() {
                self.line(&format!("fn fields{parameters}(x: {own}) -> {own}{conditions} {{ match x {{ {arm} }} }}"));
            } else if !fields.is_empty() {
                self.line(&format!("fn fields{parameters}(x: &mut {own}){conditions} {{ {fields} }}"));
            }
        }
        self.impls(of);
    }

    /// A match arm that checks the type of each field of a `#[non_exhaustive]` variant, which cannot be rebuilt.
    fn open_variant(&mut self, path: &str, of: &Value) -> String {
        let (kind, fields) = variant(&of["kind"]);
        let ids = list(if kind == "struct" { &fields["fields"] } else { fields });
        let mut pattern = String::new();
        let mut checks = String::new();
        for (id, letter) in ids.iter().zip('a'..).filter(|(id, _)| !id.is_null()) {
            let field = &self.types.from.index[id.to_string()];
            let ty = self.types.of(variant(&field["inner"]).1, &Place::default());
            pattern.push_str(&format!("{}: {letter}, ", text(&field["name"])));
            checks.push_str(&format!("is::<&mut {ty}>({letter}); "));
        }
        format!("mut x @ {path} {{ .. }} => {{ if let {path} {{ {pattern}.. }} = &mut x {{ {checks}}} x }}")
    }

    /// Code that destructures and rebuilds a struct or variant, checking each field's type. If some fields are private,
    /// returns an empty string and code that accesses the public ones.
    fn shape(&mut self, name: &str, of: &Value, closed: bool) -> (String, String) {
        let (kind, fields) = variant(&of["kind"]);
        let ids = list(if kind == "plain" || kind == "struct" { &fields["fields"] } else { fields });
        let whole = closed && fields["has_stripped_fields"] != true && ids.iter().all(|id| !id.is_null());
        let place = Place::default();
        let (mut taken, mut built, mut reached) = (Vec::new(), Vec::new(), String::new());
        for (id, letter) in ids.iter().zip('a'..).filter(|(id, _)| !id.is_null()) {
            let field = &self.types.from.index[id.to_string()];
            let field_name = text(&field["name"]);
            let ty = self.types.of(variant(&field["inner"]).1, &place);
            // The compiler infers a hidden type here, so the field itself can be pinned.
            let ty = if ty.contains(HIDDEN) { "_".to_owned() } else { ty };
            reached.push_str(&format!("is::<&mut {ty}>(&mut x.{field_name}); "));
            if kind == "tuple" {
                taken.push(letter.to_string());
                built.push(format!("is::<{ty}>({letter})"));
            } else {
                taken.push(field_name.to_owned());
                built.push(format!("{field_name}: is::<{ty}>({field_name})"));
            }
        }
        if !whole {
            return (String::new(), reached);
        }
        let (taken, built) = (taken.join(", "), built.join(", "));
        let arm = match kind {
            "tuple" => format!("{name}({taken}) => {name}({built})"),
            "plain" | "struct" if !fields.is_null() => format!("{name} {{ {taken} }} => {name} {{ {built} }}"),
            _ => format!("{name} => {name}"),
        };
        (arm, reached)
    }

    /// Generates uses of a type's methods, constants and trait implementations.
    fn impls(&mut self, of: &Value) {
        let mut traits: BTreeMap<(String, String, String), Vec<String>> = BTreeMap::new();
        let index = &self.types.from.index;
        for id in list(&of["impls"]) {
            let one = &index[id.to_string()]["inner"]["impl"];
            let defined = list(&self.types.from.paths[one["trait"]["id"].to_string()]["path"]);
            let unchecked = defined.last().is_some_and(|name| UNCHECKED.contains(&text(name)));
            if unchecked || !one["blanket_impl"].is_null() || one["is_negative"] == true {
                continue;
            }
            let mut named = Vec::new();
            let (to, of_trait) = (name_lifetimes(&one["for"], &mut named), name_lifetimes(&one["trait"], &mut named));
            let own = self.types.of(&to, &Place::default());
            let place = Place { own: own.clone(), elided: None };
            let mut generics = self.types.generics(&one["generics"], &place);
            generics.lifetimes.extend(named);
            let items = list(&one["items"]).iter().map(|id| &index[id.to_string()]);
            if of_trait.is_null() {
                let path = if own.contains('<') { format!("<{own}>") } else { own.clone() };
                for item in items {
                    let call = format!("{path}::{}", text(&item["name"]));
                    match variant(&item["inner"]) {
                        ("function", of) => {
                            self.function(&call, text(&item["name"]), of, generics.clone(), &own);
                        }
                        ("assoc_const", of) => {
                            let place = Place { elided: Some("'static".to_owned()), ..place.clone() };
                            let ty = self.types.of(&of["type"], &place);
                            let (name, parameters) = (text(&item["name"]), generics.parameters());
                            self.line(&format!("const fn {name}{parameters}() -> {ty} {{ {call} }}"));
                        }
                        (kind, _) => panic!("an item of an impl that is new here: {kind}"),
                    }
                }
                continue;
            }
            let mut associated = Vec::new();
            for item in items {
                if let ("assoc_type", of) = variant(&item["inner"]) {
                    associated.push(format!("{} = {}", text(&item["name"]), self.types.of(&of["type"], &place)));
                }
            }
            let any = Place { elided: Some("'any".to_owned()), ..place.clone() };
            let bound = self.types.name(&of_trait["id"]) + &self.types.arguments(&of_trait["args"], &any, &associated);
            let bound = if bound.contains("'any") { format!("for<'any> {bound}") } else { bound };
            traits.entry((generics.parameters(), own, generics.conditions())).or_default().push(bound);
        }
        for (((parameters, own, conditions), bounds), number) in traits.into_iter().zip(1..) {
            let implied =
                |name: &String| IMPLIED.iter().any(|(by, what)| what == name && bounds.iter().any(|b| b == by));
            let bounds: Vec<&str> = bounds.iter().filter(|b| !implied(b)).map(String::as_str).collect();
            self.line(&format!(
                "fn has{number}{parameters}(x: {own}) -> impl {}{conditions} {{ x }}",
                bounds.join(" + ")
            ));
        }
    }

    /// Generates calls of a trait's functions, and a type that implements it.
    fn of_trait(&mut self, item: &Value, of: &Value, path: &[String]) {
        let name = self.types.names.short(path);
        let generics = self.types.generics(&of["generics"], &Place::default());
        let bound = format!("{name}{}", generics.arguments());
        let index = &self.types.from.index;
        let items: Vec<&Value> = list(&of["items"]).iter().map(|id| &index[id.to_string()]).collect();
        let mut user = generics.clone();
        user.types.push(format!("X: {bound}"));
        let implied = self.types.bounds(&of["bounds"], &Place { own: "X".to_owned(), elided: None });
        if !implied.is_empty() {
            self.line(&format!("fn bounds{}(x: X) -> impl {implied} {{ x }}", user.parameters()));
        }
        for one in &items {
            if let ("function", of) = variant(&one["inner"]) {
                let call = format!("X::{}", text(&one["name"]));
                self.function(&call, text(&one["name"]), of, user.clone(), "X");
            }
        }
        if items.is_empty() {
            return;
        }
        self.line("#[derive(Clone, Debug, Default)]");
        self.line("struct Own;");
        self.line(&format!("impl{} {bound} for Own {{", generics.parameters()));
        for one in items {
            match variant(&one["inner"]) {
                ("function", of) => {
                    let place = Place { own: "Self".to_owned(), elided: None };
                    let inner = self.types.generics(&of["generics"], &place);
                    let mut parameters = Vec::new();
                    for (input, letter) in list(&of["sig"]["inputs"]).iter().zip('a'..) {
                        let name = if input[0] == "self" { "self".to_owned() } else { letter.to_string() };
                        parameters.push(format!("{name}: {}", self.types.of(&input[1], &place)));
                    }
                    let output = self.types.output(&of["sig"]["output"], &place);
                    let is_async = if of["header"]["is_async"] == true { "async " } else { "" };
                    self.line(&format!(
                        "{is_async}fn {}{}({}){output}{} {{ unreachable!() }}",
                        text(&one["name"]),
                        inner.parameters(),
                        parameters.join(", "),
                        inner.conditions()
                    ));
                }
                (kind, _) => panic!("an item of a trait that is new here: {}: {kind}", text(&item["name"])),
            }
        }
        self.line("}");
    }
}
