//! `EXPLAIN`: a plan as indented lines, with the keys that it reads.

use std::fmt::Display;
use std::slice;

use super::Executor;
use super::profile::Profile;
use crate::codec::key;
use crate::datum::quote;
use crate::error::Result;
use crate::plan::{Bounds, Expr, Operator, Plan, Query, Reduction, Scan, Statement};
use crate::syntax::ast::SetOperator;

/// Maximum number of ranges that are shown for a scan.
const RANGES_SHOWN: usize = 8;

impl Executor<'_> {
    pub(crate) fn explain(&mut self, statement: &Statement) -> Result<Vec<String>> {
        let (title, plan, targets) = match statement {
            Statement::Query(query) => return self.lines(&query.plan, None),
            Statement::Insert(insert) => ("Insert", &insert.rows, slice::from_ref(&insert.target)),
            Statement::Update { rows, targets } => ("Update", &rows.plan, &targets[..]),
            Statement::Delete { rows, .. } => ("Delete", &rows.plan, &[][..]),
        };
        let mut below = self.lines(plan, None)?;
        below.extend(
            self.subquery_lines(
                targets.iter().flat_map(|it| &it.assignments).map(|it| &it.1),
                None,
            )?,
        );
        Ok(tree(title, below))
    }

    /// Runs a query, drops its rows, and explains it with the work of each operator.
    pub(crate) fn analyze(&mut self, query: &Query) -> Result<Vec<String>> {
        self.profile = Some(Profile::new());
        self.for_each(&query.plan, |_| Ok(()))?;
        let profile = self.profile.take();
        // The bounds of scans may have subqueries, which must not count.
        self.lines(&query.plan, profile.as_ref())
    }

    fn lines(&mut self, plan: &Plan, profile: Option<&Profile>) -> Result<Vec<String>> {
        let mut lines = self.plain_lines(plan, profile)?;
        if let Some(profile) = profile {
            lines[0] += &format!(
                "  {}",
                profile.get(&std::ptr::from_ref(plan)).copied().unwrap_or_default()
            );
        }
        Ok(lines)
    }

    fn plain_lines(&mut self, plan: &Plan, profile: Option<&Profile>) -> Result<Vec<String>> {
        let (title, left, right) = match plan {
            Plan::Values { rows, .. } => {
                let below = self.subquery_lines(rows.iter().flatten(), profile)?;
                return Ok(tree(&format!("Values: {} rows", rows.len()), below));
            }
            Plan::File { .. } => return Ok(vec!["Lines of a file".to_owned()]),
            Plan::Shared { rows, .. } => {
                return Ok(tree("Computed once", self.lines(&rows.query.plan, profile)?));
            }
            Plan::Scan(scan) => return self.scan_lines(scan),
            Plan::Merge(scans) => {
                let lines =
                    scans.iter().map(|it| self.scan_lines(it)).collect::<Result<Vec<_>>>()?;
                return Ok(tree("Merge of scans", lines.concat()));
            }
            Plan::Unary(input, operator) => return self.operator_lines(input, operator, profile),
            Plan::Join { left, right } => ("Join", left, right),
            Plan::Set { operator: SetOperator::Union, left, right, .. } => ("Union", left, right),
            Plan::Set { operator: SetOperator::Intersect, left, right, .. } => {
                ("Intersect", left, right)
            }
            Plan::Set { operator: SetOperator::Except, left, right, .. } => ("Except", left, right),
            Plan::Recursive { anchor, step, .. } => ("Recursive union", anchor, step),
        };
        Ok(tree(title, [self.lines(left, profile)?, self.lines(right, profile)?].concat()))
    }

    fn operator_lines(
        &mut self,
        input: &Plan,
        operator: &Operator,
        profile: Option<&Profile>,
    ) -> Result<Vec<String>> {
        let (title, exprs): (&str, Vec<&Expr>) = match operator {
            Operator::Filter(conditions) => ("Filter", conditions.iter().collect()),
            Operator::Project(columns) => ("Compute", columns.iter().map(|(_, it)| it).collect()),
            Operator::OrNulls(_) => ("Nulls if empty", Vec::new()),
            Operator::Hash(hash) => match &hash.lookup {
                Some(lookup) => {
                    return Ok(tree(
                        "Lookups, or a hash table once that is cheaper",
                        self.lines(lookup, profile)?,
                    ));
                }
                None => (
                    if hash.build.is_empty() { "Cache" } else { "Hash table" },
                    hash.build.iter().collect(),
                ),
            },
            Operator::Group { keys, is_sorted, .. } => {
                (if *is_sorted { "Aggregate in order" } else { "Aggregate" }, keys.iter().collect())
            }
            Operator::Window { call, .. } => {
                (&format!("Window {}", call.result.name), call.partition.iter().collect())
            }
            Operator::Distinct { .. } => ("Distinct", Vec::new()),
            Operator::Sort { keys, .. } => ("Sort", keys.iter().map(|it| &it.expr).collect()),
            Operator::Limit { offset: 0, count } => (&format!("Limit {count}"), Vec::new()),
            Operator::Limit { offset, count } => {
                (&format!("Limit {count} offset {offset}"), Vec::new())
            }
            Operator::LimitWithTies { count, .. } => {
                (&format!("Limit {count} with ties"), Vec::new())
            }
            Operator::Continue { all, .. } => {
                let both = [self.lines(input, profile)?, self.lines(all, profile)?];
                return Ok(tree("First rows, and all once those are used up", both.concat()));
            }
            Operator::Lock(_) => ("Lock", Vec::new()),
            Operator::SkipLocked(_) => ("Lock, or skip", Vec::new()),
            Operator::CountAndLimit { .. } => ("Count and limit", Vec::new()),
            Operator::CountApart { .. } => ("Count by a subquery", Vec::new()),
            Operator::Rollup(keys) => ("Rollup", keys.iter().map(|it| &it.expr).collect()),
        };
        let mut below = self.lines(input, profile)?;
        below.extend(self.subquery_lines(operator.exprs(), profile)?);
        below.iter().try_for_each(|line| self.memory.add(line.len()))?;
        Ok(tree(&titled(title, exprs), below))
    }

    fn subquery_lines<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        profile: Option<&Profile>,
    ) -> Result<Vec<String>> {
        let (mut lines, mut parts) = (Vec::new(), Vec::new());
        exprs.into_iter().for_each(|it| it.walk(&mut |part| parts.push(part)));
        for part in parts {
            if let Expr::Subquery(subquery, _) = part {
                lines.extend(tree("Subquery", self.lines(&subquery.query.plan, profile)?));
            }
        }
        Ok(lines)
    }

    fn scan_lines(&mut self, scan: &Scan) -> Result<Vec<String>> {
        let table = &scan.source.table;
        let method = match &scan.bounds[..] {
            _ if scan.leap.is_some() => "Loose scan",
            [] => "Full scan",
            _ if !scan.is_point_get() => "Range scan",
            _ if scan.is_one_row() => "Point get",
            _ => "Batch get",
        };
        let (name, prefix, prefix_bytes) = match scan.index.map(|at| &table.indexes[at]) {
            Some(index) => (
                format!(" by {}", index.name),
                format!("t{}_i{}", table.id, index.id),
                key::INDEX_PREFIX_BYTES,
            ),
            None => (String::new(), format!("t{}_r", table.id), key::ROW_PREFIX_BYTES),
        };
        let mut keys = Vec::new();
        if scan.bounds.is_empty()
            || !scan.bounds.iter().all(|it| it.is_constant() && !it.has_subquery())
        {
            keys.push(format!("keys {prefix} *"));
        } else {
            let (ranges, show) =
                (self.key_ranges(scan)?, |key: &[u8]| hex::encode(&key[prefix_bytes..]));
            keys.extend(ranges.iter().take(RANGES_SHOWN).map(|it| match scan.is_point_get() {
                true => format!("key {prefix} {}", show(&it.start)),
                false => format!("keys {prefix} [{}, {})", show(&it.start), show(&it.end)),
            }));
            keys.extend(
                (ranges.len() > RANGES_SHOWN)
                    .then(|| format!("and {} more", ranges.len() - RANGES_SHOWN)),
            );
        }
        let is_covered = self.is_covered(scan);
        keys.extend(is_covered.then(|| "index only".to_owned()));
        keys.extend((scan.offset > 0).then(|| format!("skips {} keys", scan.offset)));
        let is_pushed = self.resources.pushes_down
            && (scan.index.is_none() || is_covered)
            && !self.txn.as_deref().is_some_and(|it| it.is_serializable());
        keys.extend(is_pushed.then(|| pushed_line(scan)).flatten());
        let title = format!(
            "{method} of {}{name}{}",
            table.name.table,
            match (scan.is_reverse, scan.turn.is_some()) {
                (false, false) => "",
                (true, false) => ", descending",
                (false, true) => ", ascending with descending ties",
                (true, true) => ", descending with ascending ties",
            }
        );
        let bounds = scan
            .bounds
            .iter()
            .zip(scan.boundable_columns())
            .map(|(it, at)| describe(it, &table.columns[at].name));
        Ok(tree(&titled(&title, bounds), keys))
    }
}

/// Describes the work that the stores do for a scan.
fn pushed_line(Scan { pushed, .. }: &Scan) -> Option<String> {
    let reduction = pushed.reduction.as_ref().map(|it| match it {
        Reduction::Top(_, count) => format!("top {count}"),
        Reduction::Groups(_, folds) if folds.is_empty() => "distinct".to_owned(),
        Reduction::Groups(..) => "aggregate".to_owned(),
    });
    let parts: Vec<String> = (!pushed.conditions.is_empty())
        .then(|| "filter".to_owned())
        .into_iter()
        .chain(reduction)
        .collect();
    (!parts.is_empty()).then(|| titled("in the stores", parts))
}

fn describe(bounds: &Bounds, column: &str) -> String {
    let joined = |parts: &[Bounds], word| {
        parts.iter().map(|it| describe(it, column)).collect::<Vec<_>>().join(word)
    };
    match bounds {
        Bounds::Null => format!("{column} is null"),
        Bounds::Compare(comparison, value) => format!("{column} {} {value}", comparison.symbol()),
        Bounds::Prefix(prefix) => format!("{column} begins with {}", quote(prefix)),
        Bounds::Among(..) => format!("{column} in a subquery"),
        Bounds::Except(excluded) => format!("not {}", describe(excluded, column)),
        Bounds::All(parts) => joined(parts, " and "),
        Bounds::Any(parts) => format!("({})", joined(parts, " or ")),
    }
}

fn titled(title: &str, details: impl IntoIterator<Item = impl Display>) -> String {
    let details: Vec<String> = details.into_iter().map(|it| it.to_string()).collect();
    if details.is_empty() {
        title.to_owned()
    } else {
        format!("{title}: {:.200}", details.join(", "))
    }
}

fn tree(title: &str, below: Vec<String>) -> Vec<String> {
    [title.to_owned()].into_iter().chain(below.iter().map(|line| format!("  {line}"))).collect()
}
