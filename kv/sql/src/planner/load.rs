//! `LOAD DATA LOCAL`: an insert from the lines of a file.

use super::Planner;
use super::scope::Scope;
use super::write::require_writable;
use crate::catalog::Privilege;
use crate::datum::{Type, Value};
use crate::error::Result;
use crate::plan::{Expr, Insert, Operator, Plan, slots_of};
use crate::syntax::ast::{self, Strength};

impl Planner<'_> {
    pub(super) fn load(&mut self, load: &ast::Load) -> Result<Insert> {
        let name = load.table.resolve(self.environment.database)?;
        self.require(Privilege::Insert, &name)?;
        if load.replace {
            self.require(Privilege::Delete, &name)?;
        }
        let table = self.environment.table(&name)?;
        let (source, new) = (self.table_ref(table, &name.table), self.table_ref(table, ""));
        let names = match load.fields.is_empty() {
            true => table.visible().map(|at| table.columns[at].name.clone()).collect(),
            false => load.fields.clone(),
        };
        let mut values = Vec::new();
        for column in &table.columns {
            values.push(self.column_value(&ast::Expr::Default, column)?);
        }
        let (mut fields, mut defaults) = (Vec::new(), Vec::new());
        for name in &names {
            let field = self.field(name, (Type::TEXT, Strength::Column));
            defaults.push(match name.starts_with('@') {
                true => Expr::Constant(Value::Null),
                false => {
                    std::mem::replace(&mut values[table.column(name)?], Expr::Field(field.clone()))
                }
            });
            fields.push(field);
        }
        self.loaded.clone_from(&fields);
        for (path, value) in &load.assignments {
            let at = table.column(&path[path.len() - 1])?;
            require_writable(table, at, value)?;
            (values[at], _) = self.within(Scope::of(fields.clone()), |it| {
                it.column_value(value, &table.columns[at])
            })?;
        }
        let file = Plan::File { format: load.format.clone(), slots: slots_of(&fields), defaults };
        let rows = file.then(Operator::Project(new.columns().zip(values).collect()));
        Ok(Insert {
            missing: Vec::new(),
            carried: Vec::new(),
            defaulted: Vec::new(),
            target: self.target(source, true)?,
            rows,
            order: (0..table.columns.len()).collect(),
            new,
            replace: load.replace,
        })
    }
}
