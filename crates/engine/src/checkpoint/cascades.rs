//! Stores the foreign key values that await repair, because a cascade may have changed their child rows without binlog
//! events.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::checkpoint::{Backend, Store, StoreError, decode, encode};

pub(crate) const SUSPECTS: &str = "cascade_suspects";

impl<B: Backend + ?Sized> Store<B> {
    pub(crate) fn suspects<T: DeserializeOwned + Default>(&self) -> Result<T, StoreError> {
        self.backend.value(SUSPECTS)?.map_or_else(|| Ok(T::default()), |text| decode(SUSPECTS, &text))
    }

    /// Stores the foreign key values whose child rows may need repair. The write is durable by the next checkpoint or,
    /// with `at_once`, on return.
    pub(crate) fn set_suspects<T: Serialize>(
        &mut self,
        era: u32,
        suspects: &T,
        at_once: bool,
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let batch = [encode(SUSPECTS, suspects)?];
        if at_once { self.apply(&batch, &[]) } else { self.stage(&batch, &[]) }
    }
}
