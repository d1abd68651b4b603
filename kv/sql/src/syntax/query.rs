//! Grammar of queries.

use std::sync::Arc;

use super::ast::{
    Body, Cte, Expr, Item, Join, JoinCondition, Limit, Lock, Locking, Order, Query, Select,
    SetLink, SetOperator, Source,
};
use super::lexer::Token;
use super::parser::Parser;
use crate::datum::Value;
use crate::error::Result;

/// Maximum length of a generated column name, in characters.
const NAME_CHARS_MAX: usize = 255;

impl Parser<'_> {
    pub(super) fn query(&mut self) -> Result<Query> {
        self.nested(|parser| {
            let with = parser.with_clause()?;
            parser.query_after(with)
        })
    }

    pub(super) fn with_clause(&mut self) -> Result<Vec<Arc<Cte>>> {
        let is_recursive = self.is_at("WITH RECURSIVE");
        let keyword = if is_recursive { "WITH RECURSIVE" } else { "WITH" };
        self.list_clause(keyword, |parser| parser.cte(is_recursive))
    }

    pub(super) fn query_after(&mut self, with: Vec<Arc<Cte>>) -> Result<Query> {
        let (mut body, order, limit) = (self.union()?, self.order_by()?, self.limit()?);
        let mut lock = self.locking_clause()?;
        if matches!(body, Body::Set { .. }) || matches!(body, Body::Nested(_)) && limit.is_none() {
            lock_last_select(&mut body, &mut lock);
        }
        Ok(Query { with, body, order, limit, lock })
    }

    /// Parses `INTO` and its variables, unless the statement has had them.
    pub(super) fn assigned_variables(&mut self) -> Result<()> {
        if self.assigned.is_empty() && self.eat("INTO") {
            self.refuse(&["OUTFILE", "DUMPFILE"])?;
            self.assigned =
                self.list(|it| if it.is_at("@") { it.variable() } else { Err(it.error()) })?;
        }
        Ok(())
    }

    /// Whether a query in parentheses comes next, and not an expression or a join that begins with one.
    pub(super) fn is_at_subquery(&self) -> bool {
        let is_any = |ahead, words: &[&str]| self.peek(ahead).is_any(words);
        let opened = (0..).take_while(|ahead| is_any(*ahead, &["("])).count();
        let is_values = is_any(opened, &["VALUES"]) && is_any(opened + 1, &["ROW"]);
        if opened == 0 || !(is_values || is_any(opened, &["SELECT", "WITH"])) {
            return false;
        }
        // Each of the inner parentheses must be followed by more of a query.
        let (mut depth, mut unclosed, mut ahead) = (opened, opened, opened);
        while unclosed > 1 && *self.peek(ahead) != Token::End {
            depth = depth + usize::from(is_any(ahead, &["("])) - usize::from(is_any(ahead, &[")"]));
            ahead += 1;
            if depth < unclosed
                && !is_any(ahead, &[")", "UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT"])
            {
                return false;
            }
            unclosed = unclosed.min(depth);
        }
        true
    }

    fn cte(&mut self, is_recursive: bool) -> Result<Arc<Cte>> {
        let (name, columns) = (self.name()?, self.optional_tuple(Self::name)?);
        self.expect("AS")?;
        Ok(Arc::new(Cte { name, columns, query: self.parenthesized(Self::query)?, is_recursive }))
    }

    fn union(&mut self) -> Result<Body> {
        let intersection = |parser: &mut Self| {
            parser.set_operations(&[("INTERSECT", SetOperator::Intersect)], Self::body)
        };
        self.set_operations(
            &[("UNION", SetOperator::Union), ("EXCEPT", SetOperator::Except)],
            intersection,
        )
    }

    fn set_operations(
        &mut self,
        operators: &[(&'static str, SetOperator)],
        operand: fn(&mut Self) -> Result<Body>,
    ) -> Result<Body> {
        let (first, mut links) = (operand(self)?, Vec::new());
        while let Some(operator) = self.choose(operators.iter().copied()) {
            let is_all = !self.eat("DISTINCT") && self.eat("ALL");
            links.push(SetLink { operator, is_all, side: operand(self)? });
        }
        Ok(if links.is_empty() { first } else { Body::Set { first: Box::new(first), links } })
    }

    fn body(&mut self) -> Result<Body> {
        if self.is_at("(") {
            Ok(Body::Nested(Box::new(self.parenthesized(Self::query)?)))
        } else if self.eat_any(&["VALUES", "VALUE"]) {
            let row = |parser: &mut Self| {
                parser.eat("ROW");
                if parser.eat("( )") { Ok(Vec::new()) } else { parser.tuple(Self::expr) }
            };
            self.list(row).map(Body::Values)
        } else {
            Ok(Body::Select(Box::new(self.after("SELECT", Self::select)?)))
        }
    }

    fn select(&mut self) -> Result<Select> {
        const HINTS: &[&str] = &[
            "ALL",
            "SQL_NO_CACHE",
            "HIGH_PRIORITY",
            "STRAIGHT_JOIN",
            "SQL_BUFFER_RESULT",
            "SQL_SMALL_RESULT",
            "SQL_BIG_RESULT",
        ];
        let (mut is_distinct, mut counts_rows) = (false, false);
        loop {
            if self.eat_any(&["DISTINCT", "DISTINCTROW"]) {
                is_distinct = true;
            } else if self.eat("SQL_CALC_FOUND_ROWS") {
                counts_rows = true;
            } else if !self.eat_any(HINTS) {
                break;
            }
        }
        let (may_assign, items) = (std::mem::take(&mut self.may_assign), self.list(Self::item)?);
        if may_assign {
            self.assigned_variables()?;
        }
        Ok(Select {
            is_distinct,
            counts_rows,
            items,
            from: if self.eat("FROM DUAL") { None } else { self.clause("FROM", Self::sources)? },
            filter: self.clause("WHERE", Self::expr)?,
            group: self.list_clause("GROUP BY", Self::expr)?,
            has_rollup: self.eat("WITH ROLLUP"),
            having: self.clause("HAVING", Self::expr)?,
            windows: self
                .list_clause("WINDOW", |it| Ok((it.name()?, it.after("AS", Self::window)?)))?,
        })
    }

    fn item(&mut self) -> Result<Item> {
        let start = self.at;
        if self.eat("*") {
            return Ok(Item::All(Vec::new(), self.span_since(start)));
        }
        let expr = self.expr()?;
        let name = match &expr {
            Expr::Column(path) if self.eat(". *") => {
                return Ok(Item::All(path.clone(), self.span_since(start)));
            }
            _ if self.eat("AS") || self.is_at_name() || self.is_at_string() => {
                return Ok(Item::Named(expr, self.word()?, true));
            }
            Expr::Column(path) => path[path.len() - 1].clone(),
            Expr::Literal(Value::Text(text, _)) => text.chars().take(NAME_CHARS_MAX).collect(),
            _ => self.text_since(start).chars().take(NAME_CHARS_MAX).collect(),
        };
        Ok(Item::Named(expr, name, false))
    }

    /// Parses the content of `FROM`.
    pub(super) fn sources(&mut self) -> Result<Source> {
        self.nested(|parser| {
            let mut left = parser.joins()?;
            while parser.eat(",") {
                parser.deepen()?;
                left = join(Join::Inner, left, parser.joins()?, JoinCondition::Using(Vec::new()));
            }
            Ok(left)
        })
    }

    fn joins(&mut self) -> Result<Source> {
        let first = self.source()?;
        self.joins_after(first)
    }

    fn joins_after(&mut self, mut left: Source) -> Result<Source> {
        loop {
            let (start, is_natural) = (self.at, self.eat("NATURAL"));
            let keyword = self.span_since(start);
            let kind = if self.eat_any(&["JOIN", "INNER JOIN", "CROSS JOIN", "STRAIGHT_JOIN"]) {
                Join::Inner
            } else if self.eat_any(&["LEFT JOIN", "LEFT OUTER JOIN"]) {
                Join::Left
            } else if self.eat_any(&["RIGHT JOIN", "RIGHT OUTER JOIN"]) {
                Join::Right
            } else {
                return if is_natural { Err(self.error()) } else { Ok(left) };
            };
            self.deepen()?;
            let mut right = self.source()?;
            // An outer join needs a condition, so the joins before that belong to its right side.
            if kind != Join::Inner && !is_natural && !self.is_at("ON") && !self.is_at("USING") {
                right = self.nested(|parser| parser.joins_after(right))?;
            }
            let condition = if is_natural {
                JoinCondition::Natural(keyword, self.span_since(start).end)
            } else if self.eat("USING") {
                JoinCondition::Using(self.tuple(Self::name)?)
            } else if kind != Join::Inner || self.is_at("ON") && !self.is_at("ON DUPLICATE KEY") {
                JoinCondition::On(self.after("ON", Self::expr)?)
            } else {
                JoinCondition::Using(Vec::new())
            };
            left = join(kind, left, right, condition);
        }
    }

    fn source(&mut self) -> Result<Source> {
        self.refuse(&["JSON_TABLE"])?;
        let is_lateral = self.is_at("LATERAL (") && self.eat("LATERAL");
        if self.is_at_subquery() {
            let query = Box::new(self.parenthesized(Self::query)?);
            let alias = self.alias()?.unwrap_or_default();
            let columns = self.optional_tuple(Self::name)?;
            return Ok(Source::Derived { query, alias, columns, is_lateral });
        }
        if self.is_at("(") {
            return self.parenthesized(Self::sources);
        }
        let table = Source::Table { name: self.table_name()?, alias: self.alias()? };
        while self.eat_any(&[
            "USE INDEX",
            "FORCE INDEX",
            "IGNORE INDEX",
            "USE KEY",
            "FORCE KEY",
            "IGNORE KEY",
        ]) {
            self.eat_any(&["FOR JOIN", "FOR ORDER BY", "FOR GROUP BY"]);
            self.optional_tuple(Self::word)?;
        }
        Ok(table)
    }

    pub(super) fn alias(&mut self) -> Result<Option<String>> {
        self.refuse(&["FULL JOIN", "FULL OUTER JOIN"])?;
        (self.eat("AS") || self.is_at_name()).then(|| self.name()).transpose()
    }

    pub(super) fn order_by(&mut self) -> Result<Vec<Order>> {
        self.list_clause("ORDER BY", |it| {
            Ok(Order { expr: it.expr()?, is_descending: !it.eat("ASC") && it.eat("DESC") })
        })
    }

    pub(super) fn limit(&mut self) -> Result<Option<Limit>> {
        self.clause("LIMIT", |parser| {
            let first = parser.primary()?;
            Ok(match parser.clause(",", Self::primary)? {
                Some(count) => Limit { count, offset: Some(first) },
                None => Limit { count: first, offset: parser.clause("OFFSET", Self::primary)? },
            })
        })
    }

    fn locking_clause(&mut self) -> Result<Option<Lock>> {
        let is_exclusive = self.eat("FOR UPDATE");
        if !is_exclusive && !self.eat_any(&["FOR SHARE", "LOCK IN SHARE MODE"]) {
            return Ok(None);
        }
        let lock = Lock {
            tables: self.list_clause("OF", Self::table_name)?,
            skips_locked: self.eat("SKIP LOCKED"),
            is_exclusive,
        };
        self.locking = Some(if self.eat("NOWAIT") { Locking::NoWait } else { Locking::Wait });
        Ok(Some(lock))
    }
}

/// Moves a locking clause that follows parentheses or a set operation to the last `SELECT`, to which MySQL applies it.
fn lock_last_select(body: &mut Body, lock: &mut Option<Lock>) {
    match body {
        _ if lock.is_none() => {}
        Body::Set { links, .. } => {
            links.last_mut().into_iter().for_each(|it| lock_last_select(&mut it.side, lock));
        }
        Body::Nested(query) if matches!(query.body, Body::Select(_)) && query.lock.is_none() => {
            query.lock = lock.take();
        }
        Body::Select(_) => {
            let select = std::mem::replace(body, Body::Values(Vec::new()));
            *body = Body::Nested(Box::new(Query { lock: lock.take(), ..select.into() }));
        }
        Body::Nested(_) | Body::Values(_) => {}
    }
}

fn join(kind: Join, left: Source, right: Source, condition: JoinCondition) -> Source {
    Source::Join {
        kind,
        left: Box::new(left),
        right: Box::new(right),
        condition: Box::new(condition),
    }
}
