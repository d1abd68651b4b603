//! Expressions, as values and as conditions.
//!
//! To *push* a value is to evaluate it into the first free register, which it then occupies.

use rilua::compiler::ast::{BinOp, Expr, TableField, UnOp};
use rilua::vm::instructions::{LFIELDS_PER_FLUSH, MAXARG_C, OpCode};
use rilua::vm::proto::VARARG_NEEDSARG;

use super::Generator;
use crate::compile::code::{Constant, Position, Register};
use crate::compile::guards;
use crate::compile::scopes::Variable;

/// Something that can be read and assigned.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Variable(Variable),
    /// The index of its name among the constants.
    Global(u32),
    /// The register of the table, and the operand of the key.
    Field(Register, u32),
}

impl Generator<'_> {
    /// Evaluates an expression into a local or into the first free register. Only the last step writes a local, so the
    /// expression may read it.
    pub(super) fn evaluate(&mut self, expression: &Expr, target: Register) {
        self.code.reach_line(expression.span().line);
        let free = self.code.free();
        match expression {
            _ if let Some(constant) = literal(expression) => self.load_constant(constant, target),
            _ if let Some(place) = self.place(expression) => self.load(place, target),
            Expr::Paren(inner, _) => self.evaluate(inner, target),
            Expr::FuncDef { body, .. } => self.closure(body, false, target),
            Expr::UnOp { op, operand, .. } => {
                let op = match op {
                    UnOp::Neg => OpCode::Unm,
                    UnOp::Not => OpCode::Not,
                    UnOp::Len => OpCode::Len,
                };
                let operand = self.register(operand);
                self.code.emit(op, target, operand, 0);
            }
            Expr::BinOp { op, left, right, .. } => self.binary(*op, (left, right), target),
            Expr::TableCtor { fields, .. } => {
                self.push_table(fields);
                self.code.copy(target, free);
            }
            _ => {
                self.push_results(expression, Some(1));
                self.code.copy(target, free);
            }
        }
        self.code.set_free(free);
    }

    pub(super) fn push(&mut self, expression: &Expr) -> Register {
        let register = self.code.free();
        self.evaluate(expression, register);
        self.code.set_free(register + 1);
        register
    }

    /// Returns the register of a local, and pushes anything else.
    pub(super) fn register(&mut self, expression: &Expr) -> Register {
        self.code.reach_line(expression.span().line);
        match expression {
            Expr::Paren(inner, _) => self.register(inner),
            Expr::Name(name, _) if let Some(Variable::Local(it)) = self.scopes.resolve(name) => it,
            _ => self.push(expression),
        }
    }

    /// The same for an operand that may also name a constant.
    pub(super) fn operand(&mut self, expression: &Expr) -> u32 {
        self.code.reach_line(expression.span().line);
        match literal(expression) {
            Some(constant) => self.constant_operand(constant),
            None => self.register(expression),
        }
    }

    /// Pushes a list with all values of its last expression. Returns their number; `None` if it is known only at run time.
    pub(super) fn push_all(&mut self, list: &[Expr]) -> Option<u32> {
        let (single, multiple) = split_multiple(list);
        single.iter().for_each(|it| _ = self.push(it));
        let Some(last) = multiple else { return Some(list.len() as u32) };
        self.push_results(last, None);
        None
    }

    /// Pushes a list, cut or filled with nil to `count` values.
    pub(super) fn push_exactly(&mut self, list: &[Expr], count: u32) {
        let ((single, multiple), end) = (split_multiple(list), self.code.free() + count);
        single.iter().for_each(|it| _ = self.push(it));
        let missing = end.saturating_sub(self.code.free());
        match multiple {
            Some(last) => self.push_results(last, Some(missing)),
            None if missing > 0 => self.code.emit(OpCode::LoadNil, end - missing, end - 1, 0),
            None => {}
        }
        self.code.set_free(end);
    }

    /// Pushes `count` values of a call or of `...`. With `None` it leaves all of them to the next instruction.
    pub(super) fn push_results(&mut self, expression: &Expr, count: Option<u32>) {
        self.code.reach_line(expression.span().line);
        let first = self.code.free();
        if let Expr::VarArg(_) = expression {
            if count.is_none() {
                self.guard();
            }
            self.code.proto.is_vararg &= !VARARG_NEEDSARG;
            self.code.emit(OpCode::VarArg, first, count_operand(count), 0);
        } else {
            self.call(expression, OpCode::Call, count);
        }
        self.code.set_free(first + count.unwrap_or(1));
    }

    /// Pushes a function and its arguments, and calls it.
    pub(super) fn call(&mut self, call: &Expr, op: OpCode, results: Option<u32>) {
        let first = self.code.free();
        let arguments = match call {
            Expr::Call { func, args, .. } => {
                self.push(func);
                args
            }
            Expr::MethodCall { table, method, args, .. } => {
                let object = self.register(table);
                self.code.set_free(first + 2);
                let key = self.constant_operand(name(method));
                self.code.emit(OpCode::OpSelf, first, object, key);
                self.code.set_free(first + 2);
                args
            }
            _ => unreachable!("the expression is a call"),
        };
        let line = self.code.line();
        let count = self.push_all(arguments).map(|_| self.code.free() - first - 1);
        self.code.emit(op, first, count_operand(count), count_operand(results));
        self.code.set_last_line(line);
    }

    /// Evaluates the table and the key of a field, or looks up a name. Returns `None` for any other expression.
    pub(super) fn place(&mut self, expression: &Expr) -> Option<Place> {
        Some(match expression {
            Expr::Name(name, _) => self.named(name),
            Expr::Index { table, key, .. } => Place::Field(self.register(table), self.operand(key)),
            Expr::Field { table, field, .. } => {
                Place::Field(self.register(table), self.constant_operand(name(field)))
            }
            _ => return None,
        })
    }

    pub(super) fn named(&mut self, variable: &str) -> Place {
        match self.scopes.resolve(variable) {
            Some(variable) => Place::Variable(variable),
            None => Place::Global(self.constant(name(variable))),
        }
    }

    pub(super) fn load(&mut self, place: Place, target: Register) {
        match place {
            Place::Variable(Variable::Local(local)) => self.code.copy(target, local),
            Place::Variable(Variable::Upvalue(it)) => {
                self.code.emit(OpCode::GetUpval, target, it, 0)
            }
            Place::Global(name) => self.code.emit_indexed(OpCode::GetGlobal, target, name),
            Place::Field(table, key) => self.code.emit(OpCode::GetTable, target, table, key),
        }
    }

    /// Tests a condition. Adds to `jumps` those that are taken if its truth is `truth`, and otherwise falls through.
    pub(super) fn branch(&mut self, condition: &Expr, truth: bool, jumps: &mut Vec<Position>) {
        self.code.reach_line(condition.span().line);
        let free = self.code.free();
        match condition {
            _ if let Some(constant) = literal(condition) => {
                if truth != matches!(constant, Constant::Nil | Constant::Boolean(false)) {
                    jumps.push(self.code.jump(OpCode::Jmp, 0));
                }
            }
            Expr::Paren(inner, _) => self.branch(inner, truth, jumps),
            Expr::UnOp { op: UnOp::Not, operand, .. } => self.branch(operand, !truth, jumps),
            Expr::BinOp { op: op @ (BinOp::And | BinOp::Or), left, right, .. } => {
                // `decisive` is the truth value of the left operand that short-circuits the operator.
                let (decisive, mut skips) = (*op == BinOp::Or, Vec::new());
                self.branch(left, decisive, if decisive == truth { jumps } else { &mut skips });
                self.branch(right, truth, jumps);
                self.code.land(skips);
            }
            Expr::BinOp { op, left, right, .. } if is_comparison(*op) => {
                jumps.push(self.compare(*op, (left, right), truth));
            }
            _ => {
                let value = self.register(condition);
                self.code.emit(OpCode::Test, value, 0, truth.into());
                jumps.push(self.code.jump(OpCode::Jmp, 0));
            }
        }
        self.code.set_free(free);
    }

    /// Returns a jump that is taken if the result of a comparison is `truth`.
    fn compare(&mut self, op: BinOp, (left, right): (&Expr, &Expr), truth: bool) -> Position {
        let (left, right) = (self.operand(left), self.operand(right));
        let (op, truth, left, right) = match op {
            BinOp::Lt => (OpCode::Lt, truth, left, right),
            BinOp::Le => (OpCode::Le, truth, left, right),
            BinOp::Gt => (OpCode::Lt, truth, right, left),
            BinOp::Ge => (OpCode::Le, truth, right, left),
            _ => (OpCode::Eq, truth == (op == BinOp::Eq), left, right),
        };
        self.code.emit(op, truth.into(), left, right);
        self.code.jump(OpCode::Jmp, 0)
    }

    fn binary(&mut self, op: BinOp, (left, right): (&Expr, &Expr), target: Register) {
        let op = match op {
            BinOp::Add => OpCode::Add,
            BinOp::Sub => OpCode::Sub,
            BinOp::Mul => OpCode::Mul,
            BinOp::Div => OpCode::Div,
            BinOp::Mod => OpCode::Mod,
            BinOp::Pow => OpCode::Pow,
            BinOp::Concat => return self.concatenation((left, right), target),
            BinOp::And | BinOp::Or => return self.choice(op == BinOp::Or, (left, right), target),
            _ => {
                let holds = self.compare(op, (left, right), true);
                self.code.emit(OpCode::LoadBool, target, 0, 1);
                self.code.land([holds]);
                return self.code.emit(OpCode::LoadBool, target, 1, 0);
            }
        };
        let operands = (self.operand(left), self.operand(right));
        let is_exact = matches!(right, Expr::Number(it, _) if guards::is_exact_divisor(*it));
        if op == OpCode::Mod && !is_exact {
            self.guard();
        }
        self.code.emit(op, target, operands.0, operands.1);
    }

    /// Evaluates `and` or `or`: the result is the left side if its truth is `decisive`, and otherwise the right one.
    fn choice(&mut self, decisive: bool, (left, right): (&Expr, &Expr), target: Register) {
        let free = self.code.free();
        let value = self.register(left);
        self.code.emit(OpCode::TestSet, target, value, decisive.into());
        let decided = self.code.jump(OpCode::Jmp, 0);
        self.code.set_free(free);
        self.evaluate(right, target);
        self.code.land([decided]);
    }

    fn concatenation(&mut self, (left, mut rest): (&Expr, &Expr), target: Register) {
        let first = self.push(left);
        while let Expr::BinOp { op: BinOp::Concat, left, right, .. } = rest {
            self.push(left);
            rest = right;
        }
        let last = self.push(rest);
        self.guard();
        self.code.emit(OpCode::Concat, target, first, last);
    }

    fn push_table(&mut self, fields: &[TableField]) {
        let (fields, multiple) = match fields {
            [fields @ .., TableField::ValueField { value, .. }] if is_multiple(value) => {
                (fields, Some(value))
            }
            _ => (fields, None),
        };
        // The sizes decide the order of `pairs`, and the length of a table with holes.
        let items = fields.iter().filter(|it| matches!(it, TableField::ValueField { .. })).count();
        let table = self.code.free();
        self.code.emit(
            OpCode::NewTable,
            table,
            table_size(items),
            table_size(fields.len() - items),
        );
        self.code.set_free(table + 1);
        // Items without a key wait in registers, and are stored in batches.
        let mut batch = 1;
        for field in fields {
            let free = self.code.free();
            let (key, value) = match field {
                TableField::NameField { name: it, value, .. } => {
                    (self.constant_operand(name(it)), value)
                }
                TableField::IndexField { key, value, .. } => (self.operand(key), value),
                TableField::ValueField { value, .. } => {
                    if self.push(value) - table == LFIELDS_PER_FLUSH {
                        self.store_items(table, LFIELDS_PER_FLUSH, batch);
                        batch += 1;
                    }
                    continue;
                }
            };
            let value = self.operand(value);
            self.code.emit(OpCode::SetTable, table, key, value);
            self.code.set_free(free);
        }
        match (multiple, self.code.free() - table - 1) {
            (Some(last), _) => {
                self.push_results(last, None);
                self.store_items(table, 0, batch);
            }
            (None, 0) => {}
            (None, count) => self.store_items(table, count, batch),
        }
    }

    /// Stores the items above a table; a `count` of 0 means all.
    fn store_items(&mut self, table: Register, count: u32, batch: u32) {
        if batch <= MAXARG_C {
            self.code.emit(OpCode::SetList, table, count, batch);
        } else {
            self.code.emit(OpCode::SetList, table, count, 0);
            self.code.emit_word(batch);
        }
        self.code.set_free(table + 1);
    }
}

pub(super) fn name(name: &str) -> Constant {
    Constant::String(name.into())
}

/// Encodes a number of values for an instruction; `None` means all that are on the stack.
pub(super) fn count_operand(count: Option<u32>) -> u32 {
    count.map_or(0, |count| count + 1)
}

fn literal(expression: &Expr) -> Option<Constant> {
    Some(match expression {
        Expr::Nil(_) => Constant::Nil,
        Expr::True(_) => Constant::Boolean(true),
        Expr::False(_) => Constant::Boolean(false),
        Expr::Str(bytes, _) => Constant::String(bytes.clone()),
        Expr::Number(number, _) => Constant::Number(number.to_bits()),
        Expr::UnOp { op: UnOp::Neg, operand, .. } if let Expr::Number(number, _) = **operand => {
            Constant::Number((-number).to_bits())
        }
        _ => return None,
    })
}

fn is_comparison(op: BinOp) -> bool {
    matches!(op, BinOp::Lt | BinOp::Le | BinOp::Gt | BinOp::Ge | BinOp::Eq | BinOp::Ne)
}

/// Whether an expression has any number of values at the end of a list.
fn is_multiple(expression: &Expr) -> bool {
    matches!(expression, Expr::Call { .. } | Expr::MethodCall { .. } | Expr::VarArg(_))
}

/// Returns the expressions of a list that count as one value, and the last one if it does not.
fn split_multiple(list: &[Expr]) -> (&[Expr], Option<&Expr>) {
    match list {
        [single @ .., last] if is_multiple(last) => (single, Some(last)),
        _ => (list, None),
    }
}

/// Encodes a size as a float with a mantissa of four bits, rounded up.
fn table_size(size: usize) -> u32 {
    let (mut mantissa, mut exponent) = (size as u32, 0);
    while mantissa >= 16 {
        (mantissa, exponent) = (mantissa.div_ceil(2), exponent + 1);
    }
    (exponent << 3) + mantissa
}
