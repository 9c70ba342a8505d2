//! Errors that a BE reports: its own, and those that it relays from the FE.

use super::options::Dialect;

/// The origin of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum By {
    BackEnd,
    /// An expected FE exception, with its `errCode`.
    FrontEnd(u8),
    /// An unexpected FE exception. The message consists of its Java class and its text.
    Thrown,
}

/// The error of a rejected request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// The name of the Doris status code, such as `ANALYSIS_ERROR`.
    pub(crate) code: &'static str,
    by: By,
    /// The message without prefixes.
    pub(crate) text: String,
}

/// Fails with a BE error.
pub(crate) fn refuse<T>(code: &'static str, text: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal { code, by: By::BackEnd, text: text.into() })
}

impl Refusal {
    /// The BE's error for an invalid header.
    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self { code: "INVALID_ARGUMENT", by: By::BackEnd, text: text.into() }
    }

    /// A request without credentials.
    pub(crate) fn not_authorized() -> Self {
        Self { code: "NOT_AUTHORIZED", by: By::BackEnd, text: "no valid Basic authorization".into() }
    }

    /// An internal BE error.
    pub(crate) fn internal(text: impl Into<String>) -> Self {
        Self { code: "INTERNAL_ERROR", by: By::BackEnd, text: text.into() }
    }

    /// The BE's error for an unsupported feature.
    pub(crate) fn not_supported(text: impl Into<String>) -> Self {
        Self { code: "NOT_IMPLEMENTED_ERROR", by: By::BackEnd, text: text.into() }
    }

    /// The error for a Doris feature that is not simulated. Its message begins with "the simulator does not".
    pub(crate) fn open(text: impl Into<String>) -> Self {
        Self { code: "NOT_IMPLEMENTED_ERROR", by: By::BackEnd, text: format!("the simulator does not {}", text.into()) }
    }

    /// The FE's generic analysis error.
    pub(crate) fn front_end(text: impl Into<String>) -> Self {
        Self { code: "ANALYSIS_ERROR", by: By::FrontEnd(2), text: text.into() }
    }

    /// The FE's error for a missing object.
    pub(crate) fn missing(text: impl Into<String>) -> Self {
        Self { code: "NOT_FOUND", by: By::FrontEnd(7), text: text.into() }
    }

    /// An exception that the FE did not expect.
    pub(crate) fn thrown(text: impl Into<String>) -> Self {
        Self { code: "INTERNAL_ERROR", by: By::Thrown, text: text.into() }
    }

    /// An error of the FE while a load is running.
    pub(crate) fn runtime(text: String) -> Self {
        Self::thrown(text).with_code("RUNTIME_ERROR")
    }

    /// Replaces the status code.
    pub(crate) fn with_code(self, code: &'static str) -> Self {
        Self { code, ..self }
    }

    /// The message, with the dialect's prefix if it comes from the FE.
    pub(crate) fn words(&self, dialect: Dialect) -> String {
        let text = &self.text;
        match (self.by, dialect) {
            (By::BackEnd, _) | (_, Dialect::Plain) => text.clone(),
            (By::FrontEnd(number), Dialect::ErrCode) => format!("errCode = {number}, detailMessage = {text}"),
            (By::FrontEnd(number), Dialect::TStatus) => format!("TStatus: errCode = {number}, detailMessage = {text}"),
            (By::Thrown, _) => format!("TStatus: {text}"),
        }
    }

    /// The `Message` of the load's reply, which is also the abort reason of its transaction.
    pub(crate) fn message(&self, dialect: Dialect) -> String {
        format!("[{}]{}", self.code, self.words(dialect))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_prefix_depends_on_origin() {
        for (refusal, want) in [
            (Refusal::invalid("x"), "[INVALID_ARGUMENT]x"),
            (Refusal::open("read it"), "[NOT_IMPLEMENTED_ERROR]the simulator does not read it"),
            (Refusal::front_end("x"), "[ANALYSIS_ERROR]TStatus: errCode = 2, detailMessage = x"),
            (Refusal::missing("x"), "[NOT_FOUND]TStatus: errCode = 7, detailMessage = x"),
            (
                Refusal::missing("x").with_code("ANALYSIS_ERROR"),
                "[ANALYSIS_ERROR]TStatus: errCode = 7, detailMessage = x",
            ),
            (Refusal::thrown("NullPointerException: "), "[INTERNAL_ERROR]TStatus: NullPointerException: "),
        ] {
            assert_eq!(refusal.message(Dialect::TStatus), want);
        }
        assert_eq!(Refusal::front_end("x").words(Dialect::Plain), "x");
    }
}
