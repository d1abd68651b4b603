//! The values of the present row, and the work that a piece has left: [`Inputs`].

use std::time::Duration;

use crate::datum::{Type, Value};
use crate::error::Error;
use crate::evaluator::Evaluator;
use crate::function::Function;
use crate::program::{Expr, Never, Position, Program};
use crate::row::{self, Sieve};

/// Maximum bytes of the arguments of a call that may take their square.
const ARGUMENT_BYTES_MAX: usize = 8 << 10;

/// The store leaves a row to the server.
pub(super) struct Undecided;

impl From<Error> for Undecided {
    fn from(_: Error) -> Undecided {
        Undecided
    }
}

pub(super) struct Inputs<'a> {
    columns: &'a [(u32, Type, Value)],
    sieve: Sieve,
    values: Vec<Value>,
    /// Number of nodes in the program's expressions.
    nodes: usize,
    fuel: usize,
}

impl<'a> Inputs<'a> {
    pub(super) fn new(program: &'a Program, fuel: usize) -> Inputs<'a> {
        let mut nodes = program.inputs.len() * program.inputs.len();
        program.exprs().for_each(|it| it.walk(&mut |_| nodes += 1));
        let values = vec![Value::Null; program.inputs.len()];
        let sieve = Sieve::of(program.inputs.iter().map(|it| it.0));
        Inputs { columns: &program.inputs, sieve, values, nodes, fuel }
    }

    pub(super) fn has_fuel(&self) -> bool {
        self.fuel > 0
    }

    /// Decodes the cells of the next row that the program reads.
    pub(super) fn load(&mut self, stored: &[u8]) -> Result<(), Undecided> {
        self.burn(self.nodes.saturating_mul(1 + stored.len() / 64))?;
        if self.columns.is_empty() {
            return Ok(());
        }
        let (mut is_valid, mut found) = (true, 0);
        let visited = row::visit_some(stored, self.sieve, |(id, cell), _| {
            if let Some(at) = self.columns.iter().position(|it| it.0 == id) {
                match cell
                    .map_or(Some(Value::Null), |it| row::decode_datum(it, &self.columns[at].1))
                {
                    Some(value) => (self.values[at], found) = (value, found + 1),
                    None => is_valid = false,
                }
            }
            found < self.columns.len()
        });
        visited.filter(|()| is_valid).ok_or(Undecided)?;
        if found != self.columns.len() {
            for ((id, _, initial), value) in self.columns.iter().zip(&mut self.values) {
                if !row::has_column(stored, *id) {
                    value.clone_from(initial);
                }
            }
        }
        Ok(())
    }

    fn burn(&mut self, fuel: usize) -> Result<(), Undecided> {
        self.fuel = self.fuel.saturating_sub(fuel);
        if self.has_fuel() { Ok(()) } else { Err(Undecided) }
    }
}

impl Evaluator<Position, Never> for Inputs<'_> {
    type Error = Undecided;

    fn field(&self, field: &Position) -> Value {
        self.values[field.0].clone()
    }

    fn borrow_field(&self, field: &Position) -> Option<&Value> {
        Some(&self.values[field.0])
    }

    fn parameter(&self, _: usize) -> Value {
        unreachable!("a program with a parameter is not decoded")
    }

    fn call(
        &mut self,
        function: &'static Function,
        arguments: &[Expr],
        ty: &Type,
    ) -> Result<(Value, Option<Error>), Undecided> {
        let values = arguments.iter().map(|it| self.eval(it)).collect::<Result<Vec<_>, _>>()?;
        let bytes = values.iter().map(Value::memory_bytes).sum::<usize>();
        if function.is_linear() {
            self.burn(bytes / 64)?;
        } else if bytes > ARGUMENT_BYTES_MAX {
            return Err(Undecided);
        } else {
            self.burn(bytes * bytes / 256)?;
        }
        Ok(function.apply(&values, ty)?)
    }

    fn subquery(&mut self, subquery: &Never, _: &[Expr]) -> Result<Value, Undecided> {
        match *subquery {}
    }

    fn sleep(&mut self, _: Duration) -> Result<(), Undecided> {
        Err(Undecided)
    }

    fn lose(&mut self, _: Error) -> Result<(), Undecided> {
        Err(Undecided)
    }
}
