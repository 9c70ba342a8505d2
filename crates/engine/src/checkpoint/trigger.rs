//! What has triggered the work on a target, or the detachment of a table.

use serde::{Deserialize, Serialize};

/// The state stores a trigger as the text that messages show, so those texts cannot change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) enum Trigger {
    /// A new target, whose table a start has left to the main loop.
    NewRoute,
    /// A requested resync, or an automatic retry that needs the table's schema.
    Resync,
    /// A requested layout change. The target stays correct if it is abandoned.
    Layout,
    /// A requested truncation, which may remove every row.
    Truncate,
    /// The swap that ends a rebuild.
    Swap,
    /// A statement of the source, or any other cause. Only messages use the text.
    Other(String),
}

impl Trigger {
    pub(crate) fn other(text: &str) -> Self {
        Self::Other(text.to_owned())
    }

    pub(crate) fn as_str(&self) -> &str {
        match self {
            Self::NewRoute => "a new route",
            Self::Resync => "resync",
            Self::Layout => "resync --layout",
            Self::Truncate => "resync --truncate",
            Self::Swap => "the end of its rebuild",
            Self::Other(text) => text,
        }
    }
}

impl Default for Trigger {
    fn default() -> Self {
        Self::Other(String::new())
    }
}

impl From<String> for Trigger {
    fn from(text: String) -> Self {
        let named = [Self::NewRoute, Self::Resync, Self::Layout, Self::Truncate, Self::Swap];
        named.into_iter().find(|trigger| trigger.as_str() == text).unwrap_or(Self::Other(text))
    }
}

impl From<Trigger> for String {
    fn from(trigger: Trigger) -> Self {
        trigger.as_str().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn triggers_keep_the_texts_that_released_versions_stored() {
        for (trigger, stored) in [
            (Trigger::NewRoute, r#""a new route""#),
            (Trigger::Resync, r#""resync""#),
            (Trigger::Layout, r#""resync --layout""#),
            (Trigger::Truncate, r#""resync --truncate""#),
            (Trigger::Swap, r#""the end of its rebuild""#),
            (Trigger::other("TRUNCATE TABLE resync"), r#""TRUNCATE TABLE resync""#),
        ] {
            assert_eq!(serde_json::to_string(&trigger).unwrap(), stored);
            assert_eq!(serde_json::from_str::<Trigger>(stored).unwrap(), trigger);
        }
    }
}
