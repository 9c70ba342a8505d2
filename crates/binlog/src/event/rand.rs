use millstream_wire::codec::{ParseError, Reader};

/// RAND (`Rand_event`): the seeds for RAND() in the next statement. Occurs only with statement-based logging.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rand {
    /// The two seeds.
    pub seeds: [u64; 2],
}

impl Rand {
    pub(crate) fn parse(mut r: Reader<'_>) -> Result<Self, ParseError> {
        let seeds = [r.u64_le("first seed")?, r.u64_le("second seed")?];
        r.finish("rand")?;
        Ok(Self { seeds })
    }
}
