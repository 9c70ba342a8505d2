//! Chooses the number of replicas for new tables.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::DorisClient;

pub(crate) async fn replicas(wanted: Option<u16>, client: &DorisClient) -> Result<u16, SinkError> {
    match wanted {
        Some(n) => Ok(n),
        None => Ok(u16::try_from(client.backends().await?.len().clamp(1, 3)).unwrap_or(1)),
    }
}
