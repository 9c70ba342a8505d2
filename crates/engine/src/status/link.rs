//! Tracks whether a server is available, and decides when to log an outage.

use serde::{Deserialize, Serialize};

use crate::status::time::Time;

/// Seconds from the first report of an outage to the second; each further pause is twice as long, up to the last.
const PAUSES: (f64, f64) = (15.0, 900.0);

/// What is known of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LinkState {
    /// It was not asked lately.
    #[default]
    Unknown,
    Connected,
    /// It does not answer, or takes nothing.
    Away,
}

/// The source or Doris, as the run sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(crate) state: LinkState,
    /// Since when it is connected or away.
    pub(crate) since: Option<Time>,
    /// Why it is away.
    pub(crate) reason: Option<String>,
    /// When the outage was reported last, and the pause until the next report.
    #[serde(skip)]
    reported: Option<(Time, f64)>,
}

impl Link {
    /// An outage begins or goes on.
    pub(super) fn away(&mut self, since: Time, reason: &str) {
        if self.state != LinkState::Away {
            *self = Self { state: LinkState::Away, since: Some(since), ..Self::default() };
        }
        self.reason = Some(reason.to_owned());
    }

    /// The server answers. Gives the seconds of the outage that this ends.
    pub(super) fn connected(&mut self, now: Time) -> Option<f64> {
        let outage = self.outage(now);
        if self.state != LinkState::Connected {
            *self = Self { state: LinkState::Connected, since: Some(now), ..Self::default() };
        }
        outage
    }

    /// Seconds for which the server has been away.
    pub(crate) fn outage(&self, now: Time) -> Option<f64> {
        self.since.filter(|_| self.state == LinkState::Away).map(|since| now.since(since))
    }

    /// The same, if the log is to tell of it now.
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
            link.away(Time(second.into()), "refused");
            link.report(Time(second.into()))
        });
        assert_eq!(reports.collect::<Vec<_>>(), [0.0, 15.0, 45.0, 105.0, 225.0, 465.0, 945.0, 1845.0, 2745.0]);
        assert_eq!([link.connected(Time(3000.0)), link.connected(Time(3001.0))], [Some(3000.0), None]);
        assert_eq!(link.report(Time(9000.0)), None);
    }
}
