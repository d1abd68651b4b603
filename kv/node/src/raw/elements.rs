//! What the commands on strings and keys do about collections: they refuse to edit one as a string, and where they remove
//! or replace one, its elements go in the same batch.

pub(crate) mod removal;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::Failure;
use types::layout::{ELEMENTS, FAMILIES, Key, generation};

use super::command::{Command, Condition, Write};
use super::error::{Error, Result};
use super::read::{Source, key_of};
use super::span::for_keys;
use super::write::Writer;
use removal::{orphans, removal};

impl Writer<'_> {
    /// Returns the collections that a write may replace, each with its generation.
    ///
    /// # Errors
    /// `WrongType` if it would take one for a string.
    pub(super) fn collections_of(&mut self, command: &Command) -> Result<Vec<(Key, u64)>> {
        if let Some((cf, key)) = edited(command)
            && self
                .stored(cf, &key_of(key)?)?
                .is_some_and(|it| it.is_alive(self.now) && generation(&it.data).is_some())
        {
            return Err(Failure::WrongType.into());
        }
        let mut keys = Vec::new();
        let may_have_elements = &mut self.may_expire[ELEMENTS.index()];
        // Restores and drafts write elements as raw keys.
        for_keys(command, &mut |cf, _| *may_have_elements |= cf == ELEMENTS);
        if *may_have_elements {
            for_keys(command, &mut |cf, key| {
                keys.extend(FAMILIES.contains(&cf).then_some((cf, key)))
            });
        }
        let mut found = Vec::new();
        for (cf, key) in keys {
            found.extend(
                self.generation(cf, key)?.map(|generation| ((cf, key.clone()), generation)),
            );
        }
        Ok(found)
    }

    /// Removes the elements of the collections that a write has removed or replaced.
    pub(super) fn drop_replaced(
        &mut self,
        command: &Command,
        before: Vec<(Key, u64)>,
    ) -> Result<()> {
        for ((cf, key), generation) in before {
            if self.generation(cf, &key)? != Some(generation) {
                self.drop_elements(&key, generation)?;
            }
        }
        if let Command::Write(Write::DeleteRange { cf, start, end }) = command
            && FAMILIES.contains(cf)
            && self.may_expire[ELEMENTS.index()]
        {
            let batch = self.overlay.with_view(|view| orphans(view, start, end.as_deref()))??;
            self.overlay.batch.append(batch);
        }
        Ok(())
    }

    pub(super) fn drop_elements(&mut self, key: &[u8], generation: u64) -> engine::Result<()> {
        let batch = self.overlay.with_view(|view| removal(view, key, generation, &self.end))??;
        self.overlay.batch.append(batch);
        Ok(())
    }

    /// Returns the generation of the collection under a key, expired or not. A value that cannot be read may still be
    /// replaced.
    fn generation(&self, cf: Cf, key: &[u8]) -> Result<Option<u64>> {
        match key_of(key).and_then(|key| self.stored_header(cf, &key)) {
            Ok(value) => Ok(value.and_then(|it| generation(&it.data))),
            Err(Error::Engine(error)) if !error.is_unreadable() => Err(error.into()),
            Err(_) => Ok(None),
        }
    }
}

/// Returns the key whose value a write reads as a string.
fn edited(command: &Command) -> Option<(Cf, &Bytes)> {
    let Command::Write(write) = command else { return None };
    match write {
        Write::PutIf { condition: Condition::Absent | Condition::Present, .. } => None,
        Write::PutIf { cf, key, .. }
        | Write::GetDelete { cf, key }
        | Write::Add { cf, key, .. }
        | Write::AddFloat { cf, key, .. }
        | Write::Append { cf, key, .. }
        | Write::SetRange { cf, key, .. }
        | Write::SetBit { cf, key, .. }
        | Write::GetSetExpiry { cf, key, .. }
        | Write::CopyKey { cf, from: key, .. } => Some((*cf, key)),
        _ => None,
    }
}
