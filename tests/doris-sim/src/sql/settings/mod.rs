//! The settings that each version has: system variables, and the configuration of its FEs.
//!
//! Each line of `variables.tsv` and `config.tsv` has a setting's name, type, flags (separated by `/` if releases
//! differ), and defaults in 2.1, 3.0 and 4.0. A default of `-` means absent, `=` unchanged from the previous release,
//! and `~` a local path.
//!
//! Variable flags: `r` read-only, `g` global, `s` session only, `i` invisible, `e` experimental, `d` deprecated, `o`
//! formerly experimental, `x` removed. Configuration flags: `m` mutable, `o` master only, `e` experimental, `D`
//! deprecated.

use crate::Release;
use std::sync::OnceLock;

/// A system variable or FE configuration item in one Doris release.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setting {
    pub(super) name: &'static str,
    /// The Java type.
    pub(super) ty: &'static str,
    flags: &'static str,
    pub(super) default: &'static str,
}

impl Setting {
    pub(super) fn is(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    /// The displayed name, with the prefix `experimental_` or `deprecated_` where it applies.
    pub(super) fn shown(&self) -> String {
        let prefix = match self.flags {
            flags if flags.contains('e') => "experimental_",
            flags if flags.contains(['d', 'D']) => "deprecated_",
            _ => "",
        };
        format!("{prefix}{}", self.name)
    }
}

type Versions = [Vec<Setting>; 3];

fn read(text: &'static str) -> Versions {
    let mut versions = Versions::default();
    for line in text.lines() {
        let mut fields = line.split('\t');
        let (Some(name), Some(types), Some(flags)) = (fields.next(), fields.next(), fields.next()) else { continue };
        let of = |list: &'static str, i: usize| {
            if list.contains('/') { list.split('/').nth(i).unwrap_or("") } else { list }
        };
        let mut default = "-";
        for (i, field) in fields.enumerate().take(versions.len()) {
            default = if field == "=" { default } else { field };
            if default != "-" {
                versions[i].push(Setting { name, ty: of(types, i), flags: of(flags, i), default });
            }
        }
    }
    versions
}

/// The settings of 3.1 are assumed to be those of 3.0.
fn of(versions: &'static Versions, release: Release) -> &'static [Setting] {
    &versions[match release {
        Release::V2_1 => 0,
        Release::V3_0 | Release::V3_1 => 1,
        Release::V4_0 => 2,
    }]
}

/// The system variables of a version, by name.
pub(super) fn variables(release: Release) -> &'static [Setting] {
    static ALL: OnceLock<Versions> = OnceLock::new();
    of(ALL.get_or_init(|| read(include_str!("variables.tsv"))), release)
}

/// The configuration of a version's FEs, by name.
pub(super) fn configuration(release: Release) -> &'static [Setting] {
    static ALL: OnceLock<Versions> = OnceLock::new();
    of(ALL.get_or_init(|| read(include_str!("config.tsv"))), release)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_depend_on_the_release() {
        let default = |settings: &[Setting], name: &str| settings.iter().find(|s| s.name == name).map(|s| s.default);
        for (name, old, middle, new) in [
            ("enable_unicode_name_support", Some("false"), Some("false"), Some("true")),
            ("query_freshness_tolerance_ms", None, None, Some("-1")),
            ("debug_skip_fold_constant", None, Some("false"), Some("false")),
            ("query_timeout", Some("900"), Some("900"), Some("900")),
        ] {
            for (release, wanted) in [(Release::V2_1, old), (Release::V3_0, middle), (Release::V4_0, new)] {
                assert_eq!(default(variables(release), name), wanted, "{name} of {release:?}");
            }
        }
        for (release, limit) in [(Release::V2_1, "1000"), (Release::V4_0, "10000")] {
            assert_eq!(default(configuration(release), "max_running_txn_num_per_db"), Some(limit));
        }
    }
}
