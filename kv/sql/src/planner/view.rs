//! Views. A view stores the text of its query, which must keep its meaning when the tables under it change.
//!
//! So `*` and `NATURAL` are spelled out when the view is created, and columns that are added to its tables later
//! stay hidden from it.

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;
use std::sync::Arc;

use super::source::Rows;
use super::{Environment, Planner};
use crate::catalog::{Name, Tables, View, quote_name};
use crate::error::{Error, Kind, Result, bail, error};
use crate::plan::Field;
use crate::syntax;

/// The meaning that the names of a query have now.
#[derive(Default)]
pub(super) struct Expansion {
    /// New text, by the start and the end of the text that it replaces.
    edits: BTreeMap<(usize, usize), String>,
    /// The names of the columns of each table and view that the query reads.
    sources: BTreeMap<Name, Vec<String>>,
}

impl Expansion {
    pub(super) fn star(&mut self, span: &Range<usize>, fields: &[Arc<Field>]) {
        let names = fields.iter().map(|field| match field.qualifier.as_str() {
            "" => quote_name(&field.name),
            qualifier => format!("{}.{}", quote_name(qualifier), quote_name(&field.name)),
        });
        self.edits.insert((span.start, span.end), names.collect::<Vec<_>>().join(", "));
    }

    /// Leaves a `*` as it is, since its columns do not matter.
    pub(super) fn keep_star(&mut self, span: &Range<usize>) {
        self.edits.remove(&(span.start, span.end));
    }

    pub(super) fn natural_join(&mut self, keyword: &Range<usize>, end: usize, columns: &[String]) {
        let names = columns.iter().map(|it| quote_name(it)).collect::<Vec<_>>().join(", ");
        let condition =
            if names.is_empty() { " ON TRUE ".to_owned() } else { format!(" USING ({names})") };
        self.edits.extend([((keyword.start, keyword.end), String::new()), ((end, end), condition)]);
    }
}

impl<'a> Planner<'a> {
    /// Returns the columns of a query.
    pub(crate) fn view_fields(
        environment: Environment<'a>,
        query: &str,
    ) -> Result<Vec<Arc<Field>>> {
        Ok(Planner::new(environment).query(&syntax::query(query)?)?.fields)
    }

    /// Returns a view whose names keep the meaning that they have now.
    pub(crate) fn pin(environment: Environment<'a>, view: &'a View) -> Result<View> {
        let environment = environment.within(view)?;
        let mut planner = Planner::new(environment);
        planner.expansion = Some(Expansion::default());
        planner.query(&syntax::query(&view.query)?)?;
        let (Expansion { edits, sources }, mut query) =
            (planner.expansion.unwrap_or_default(), view.query.clone());
        for ((start, end), text) in edits.into_iter().rev() {
            query.replace_range(start..end, &text);
        }
        Planner::view_fields(environment, &query).map_err(|_| {
            Error::unsupported("* in this view, since its columns have no unique names; list them")
        })?;
        Ok(View { query, sources: Some(sources.into_iter().collect()), ..view.clone() })
    }

    pub(super) fn view(&mut self, view: &'a View, alias: &str) -> Result<Rows> {
        let (environment, query) = (self.environment.within(view)?, syntax::query(&view.query)?);
        let saved = (
            self.environment,
            self.view,
            take(&mut self.expansion),
            take(&mut self.scopes),
            take(&mut self.ctes),
        );
        (self.environment, self.view) = (environment, Some(view));
        let columns: Vec<String> = view.columns.iter().map(|it| it.name.clone()).collect();
        let rows = self.derived(&query, alias, &columns);
        (self.environment, self.view, self.expansion, self.scopes, self.ctes) = saved;
        rows.map_err(|cause| match cause.kind {
            Kind::UnknownColumn => {
                error!(InvalidView, "View '{}' is invalid: {cause}", view.name)
            }
            _ => cause,
        })
    }

    /// Records the columns of a table or a view, and hides those that are younger than the view that reads them.
    pub(super) fn note_source(&mut self, name: &Name, fields: &mut [Arc<Field>]) {
        if let Some(expansion) = &mut self.expansion {
            expansion
                .sources
                .insert(name.clone(), fields.iter().map(|it| it.name.clone()).collect());
        }
        let mut sources = self.view.into_iter().flat_map(|it| it.sources.iter().flatten());
        let Some((_, known)) = sources.find(|it| it.0 == *name) else { return };
        for field in fields {
            if !known.iter().any(|it| it.eq_ignore_ascii_case(&field.name)) {
                Arc::make_mut(field).is_hidden = true;
            }
        }
    }
}

impl<'a> Environment<'a> {
    /// Returns the environment of a view's query.
    fn within(self, view: &'a View) -> Result<Environment<'a>> {
        static NO_TABLES: Tables = Tables::new();
        let definer = self.catalog.same_user(&view.definer, view.definer_id);
        let Some(user) = (if view.is_invoker { Some(self.user) } else { definer }) else {
            bail!(
                UserOperation,
                "The definer '{}' of view '{}' was dropped; create the view again",
                view.definer,
                view.name
            );
        };
        Ok(Environment {
            user,
            temporary: &NO_TABLES,
            database: view.default_database.as_deref(),
            collation: view.collation,
            ..self
        })
    }
}
