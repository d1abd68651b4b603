//! Runs a [`Program`] on the rows of one piece of a scan: [`reduce`].

mod groups;
mod inputs;
mod top;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::{Bytes, BytesMut};
use proto::txn::keys::decode_key_into;
use proto::txn::pushdown::Reducer;

use crate::evaluator::Evaluator;
use crate::program::{Program, Reduction, is_sampled, take_ranges};
use crate::row;
use groups::Groups;
use inputs::{Inputs, Undecided};
use top::Top;

/// Bytes of rows after which a piece ends.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

/// Work after which a piece ends, in units of about one evaluated node. The second is for a thread that serves clients.
const FUEL: usize = 16 << 20;
const QUICK_FUEL: usize = 128 << 10;

/// Maximum size in bytes of a program that such a thread decodes.
const QUICK_BYTES_MAX: usize = 2 << 10;

/// A pair of the response, after its position in the scan.
type Numbered = (usize, (Bytes, Bytes));

/// Passes the reducer for a client's program to `scan`. It takes up to `rows_max` rows one by one, and does little work if
/// it must be `quick`. Returns `None` if the program cannot be run; plain pairs answer the scan then.
pub fn reduce<T>(
    mut program: &[u8],
    rows_max: usize,
    is_quick: bool,
    scan: impl FnOnce(&mut dyn Reducer) -> Option<T>,
) -> Option<T> {
    if is_quick && program.len() > QUICK_BYTES_MAX {
        return None;
    }
    let ranges = take_ranges(&mut program)?;
    let program = Program::decode(program)?;
    let mut piece = Piece {
        ranges,
        program: &program,
        inputs: Inputs::new(&program, if is_quick { QUICK_FUEL } else { FUEL }),
        state: match &program.reduction {
            Reduction::Rows => State::Rows,
            Reduction::Top(keys, count) => State::Top(Top::new(keys, *count)),
            Reduction::Groups(keys, folds) => State::Groups(Groups::new(keys, folds)),
        },
        rows: Vec::new(),
        rows_max,
        output: Output::default(),
        seen: 0,
        bytes: 0,
    };
    // Functions rely on the types that the planner gives them, which a client's program need not have.
    catch_unwind(AssertUnwindSafe(|| scan(&mut piece))).ok()?
}

struct Piece<'a> {
    program: &'a Program,
    ranges: Option<Vec<Range<Bytes>>>,
    inputs: Inputs<'a>,
    state: State<'a>,
    /// Rows that are returned one by one.
    rows: Vec<Numbered>,
    rows_max: usize,
    output: Output,
    /// Number of rows so far.
    seen: usize,
    /// Bytes of all pairs that were made so far.
    bytes: usize,
}

enum State<'a> {
    Rows,
    Top(Top<'a>),
    Groups(Groups<'a>),
}

impl Piece<'_> {
    /// Drops or combines a row. Returns whether it has done so.
    fn absorb(&mut self, key: &[u8], value: &[u8]) -> Result<bool, Undecided> {
        let Piece { program, inputs, state, seen, bytes, output, .. } = self;
        inputs.load(value)?;
        for condition in &program.conditions {
            if inputs.truth(condition)? != Some(true) {
                return Ok(true);
            }
        }
        let pair = |held: usize| {
            let pair = output.pair(program, key, value);
            *bytes += held + pair.0.len() + pair.1.len();
            (*seen, pair)
        };
        match state {
            State::Rows => Ok(false),
            State::Top(top) => top.add(inputs, pair).map(|()| true),
            State::Groups(groups) => groups.add(inputs, pair).map(|()| true),
        }
    }
}

impl Reducer for Piece<'_> {
    fn add(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.seen += 1;
        let value = if self.needs_values() { value } else { row::EMPTY };
        if is_sampled(key, self.program.sampling) && !self.absorb(key, value).unwrap_or(false) {
            let pair = self.output.pair(self.program, key, value);
            self.bytes += pair.0.len() + pair.1.len();
            self.rows.push((self.seen, pair));
        }
        self.rows.len() < self.rows_max && self.bytes < OUTPUT_BYTES_MAX && self.inputs.has_fuel()
    }

    fn finish(&mut self) -> Vec<(Bytes, Bytes)> {
        let mut rows = std::mem::take(&mut self.rows);
        match std::mem::replace(&mut self.state, State::Rows) {
            State::Rows => {}
            State::Top(top) => rows.extend(top.finish()),
            State::Groups(groups) => rows.extend(groups.finish()),
        }
        rows.sort_by_key(|(number, _)| *number);
        rows.into_iter().map(|(_, pair)| pair).collect()
    }

    fn ranges(&self) -> Option<Vec<Range<Bytes>>> {
        self.ranges.clone()
    }

    fn needs_values(&self) -> bool {
        let Program { inputs, outputs, .. } = self.program;
        !inputs.is_empty() || outputs.as_ref().is_none_or(|it| !it.is_empty())
    }
}

/// The memory of returned rows, which share their allocations.
#[derive(Default)]
struct Output {
    block: BytesMut,
    /// The size of that block. Each is larger than the one before.
    block_bytes: usize,
    row: Vec<u8>,
}

impl Output {
    /// Returns the parts of a pair that a program asks for. A damaged row stays whole, for the server to report.
    fn pair(&mut self, program: &Program, key: &[u8], value: &[u8]) -> (Bytes, Bytes) {
        self.row.clear();
        let projected =
            program.outputs.as_ref().and_then(|it| row::project(value, it, &mut self.row));
        let row = projected.map_or(value, |()| &self.row);
        let bytes_max = row.len() + if program.has_keys { key.len() } else { 0 };
        if self.block.capacity() < bytes_max {
            self.block_bytes = (4 * self.block_bytes).clamp(512, 16 << 10);
            self.block = BytesMut::with_capacity(bytes_max.max(self.block_bytes));
        }
        let key = program
            .has_keys
            .then(|| decode_key_into(key, &mut self.block).and(Some(self.block.split())));
        self.block.extend_from_slice(row);
        (key.flatten().map_or_default(BytesMut::freeze), self.block.split().freeze())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::datum::{Length, Type, Value};
    use crate::function::Function;
    use crate::operator::Arithmetic;
    use crate::program::{Expr, Position, narrowed};

    /// Returns how many of the rows 0, 1 and 2 a program returns.
    fn returned(program: &[u8]) -> Option<usize> {
        reduce(program, 10, false, |reducer| {
            for int in 0..3 {
                reducer.add(b"", &row::encode_data([(1, &Value::Int(int))]));
            }
            Some(reducer.finish().len())
        })
    }

    fn filter(condition: Expr) -> Bytes {
        let inputs = vec![(1, Type::INT, Value::Null)];
        Program { inputs, conditions: vec![condition], ..Program::default() }.encode()
    }

    fn field(at: usize) -> Expr {
        Expr::Field(Arc::new(Position(at)))
    }

    #[test]
    fn a_row_with_a_warning_is_left_to_the_server() {
        let pair = Box::new([Expr::Constant(0.into()), field(0)]);
        assert_eq!(
            returned(&filter(Expr::Arithmetic(Arithmetic::Remainder, pair, Type::INT))),
            Some(1)
        );
        assert_eq!(returned(&filter(field(0))), Some(2));
    }

    #[test]
    fn a_program_without_columns_needs_no_values_and_returns_empty_rows() {
        let run = |program: Program| {
            reduce(&program.encode(), 10, false, |reducer| {
                reducer.add(b"", b"");
                Some((reducer.needs_values(), reducer.finish()))
            })
            .unwrap()
        };
        let returning = |outputs| Program { outputs, ..Program::default() };
        let empty = (Bytes::new(), row::encode_data([]).into());
        assert_eq!(run(returning(Some(vec![]))), (false, vec![empty]));
        assert!(run(returning(None)).0);
        assert!(run(returning(Some(vec![1]))).0);
        let inputs = vec![(1, Type::INT, Value::Null)];
        assert!(run(Program { inputs, ..returning(Some(vec![])) }).0);
    }

    #[test]
    fn programs_that_no_planner_makes_are_not_run() {
        let call =
            |name, arguments| Expr::Call(Function::named(name).unwrap(), arguments, Type::INT);
        let nested = |depth| (1..depth).fold(field(0), |it, _| call("abs", vec![it]));
        assert_eq!(returned(&filter(nested(24))), Some(2));
        for condition in [
            nested(25),
            nested(200),
            field(1),
            call("abs", vec![]),
            call("repeat", vec![field(0), field(0)]),
            Expr::Case(vec![], Type::INT),
            Expr::Sleep(Box::new(field(0))),
            Expr::Cast(Box::new(field(0)), Type::Bytes(Length::Fixed(u32::MAX))),
        ] {
            assert_eq!(returned(&filter(condition.clone())), None, "{condition}");
        }
        let valid = filter(field(0));
        let ranges = |keys: [&'static str; 4]| {
            [keys[0].into()..keys[1].into(), keys[2].into()..keys[3].into()]
        };
        assert_eq!(returned(&narrowed(&valid, &ranges(["a", "c", "b", "d"]))), None);
        for valid in [narrowed(&valid, &ranges(["a", "b", "c", "d"])), valid] {
            assert_eq!(returned(&valid), Some(2));
            assert!((0..valid.len()).all(|len| returned(&valid[..len]).is_none()));
        }
    }
}
