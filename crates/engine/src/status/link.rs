//! Tracks whether a server is available, and decides when to log an outage.

use serde::{Deserialize, Serialize};

use crate::error::Fix;
use crate::status::time::Time;

/// The initial and maximum interval between log messages about an outage, in seconds. It doubles each time.
const PAUSES: (f64, f64) = (15.0, 900.0);

/// The availability of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LinkState {
    /// No request was sent to the server recently.
    #[default]
    Unknown,
    Connected,
    /// The server is unreachable or rejects all requests.
    Away,
}

/// The availability of the source, Doris or the state store, as observed by the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(crate) state: LinkState,
    /// When it entered the current state.
    pub(crate) since: Option<Time>,
    /// The cause of the outage.
    pub(crate) reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fix: Option<Fix>,
    /// When the outage was reported last, and the pause until the next report.
    #[serde(skip)]
    reported: Option<(Time, f64)>,
}

impl Link {
    /// Starts an outage, or updates the reason of the current one.
    pub(super) fn report_outage(&mut self, since: Time, reason: &str, fix: Fix) {
        if self.state != LinkState::Away {
            *self = Self { state: LinkState::Away, since: Some(since), ..Self::default() };
        }
        self.reason = Some(reason.to_owned());
        self.fix = Some(fix);
    }

    /// Marks the server as connected. If this ends an outage, returns its duration in seconds.
    pub(super) fn connected(&mut self, now: Time) -> Option<f64> {
        let outage = self.outage(now);
        if self.state != LinkState::Connected {
            *self = Self { state: LinkState::Connected, since: Some(now), ..Self::default() };
        }
        outage
    }

    /// The duration of the current outage in seconds.
    pub(crate) fn outage(&self, now: Time) -> Option<f64> {
        self.since.filter(|_| self.state == LinkState::Away).map(|since| now.since(since))
    }

    /// The duration of the current outage, if a log message about it is due.
    pub(super) fn report(&mut self, now: Time) -> Option<f64> {
        let outage = self.outage(now)?;
        let pause = match self.reported {
            None => PAUSES.0,
            Some((last, pause)) if now.since(last) >= pause => (pause * 2.0).min(PAUSES.1),
            Some(_) => return None,
        };
        self.reported = Some((now, pause));
        Some(outage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_reported_at_once_then_less_often_and_ends_once() {
        let mut link = Link::default();
        assert_eq!(link.connected(Time(0.0)), None);
        let reports = (0..3000).filter_map(|second| {
            link.report_outage(Time(second.into()), "refused", Fix::Server);
            link.report(Time(second.into()))
        });
        assert_eq!(reports.collect::<Vec<_>>(), [0.0, 15.0, 45.0, 105.0, 225.0, 465.0, 945.0, 1845.0, 2745.0]);
        assert_eq!([link.connected(Time(3000.0)), link.connected(Time(3001.0))], [Some(3000.0), None]);
        assert_eq!(link.report(Time(9000.0)), None);
    }
}
