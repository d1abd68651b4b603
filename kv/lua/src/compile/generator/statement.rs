//! Statements. Between two of them, only locals occupy registers.

use rilua::compiler::ast::{Block, Expr, FuncBody, FuncName, Stat};
use rilua::vm::instructions::OpCode;

use super::expression::{Place, count_operand, name};
use super::{Generator, Loop};
use crate::compile::code::{Constant, Position, Register};
use crate::compile::scopes::Variable;

impl Generator<'_> {
    pub(super) fn statements(&mut self, block: &Block) {
        for statement in block {
            self.code.reach_line(statement.span().line);
            self.statement(statement);
            self.code.set_free(self.scopes.level());
        }
    }

    fn statement(&mut self, statement: &Stat) {
        match statement {
            Stat::Assign { targets, values, .. } => self.assignment(targets, values),
            Stat::LocalDecl { names, values, .. } => {
                self.push_exactly(values, names.len() as u32);
                self.declare(names);
            }
            Stat::LocalFunc { name, body, .. } => {
                self.declare([name]);
                self.closure(body, false, self.scopes.level() - 1);
            }
            Stat::FuncDecl { name, body, .. } => self.definition(name, body),
            Stat::ExprStat { expr, .. } => self.push_results(expr, Some(0)),
            Stat::Do { body, .. } => self.block(&[], body),
            Stat::If { conditions, bodies, else_body, .. } => {
                self.conditional(conditions, bodies, else_body.as_ref());
            }
            Stat::While { condition, body, .. } => {
                self.in_loop(|it| it.while_loop(condition, body))
            }
            Stat::Repeat { body, condition, .. } => self.in_loop(|it| it.repeat(body, condition)),
            Stat::NumericFor { name, start, stop, step, body, span, .. } => self.in_loop(|it| {
                it.push(start);
                it.push(stop);
                it.numeric_for(name, step.as_ref(), body, span.line);
            }),
            Stat::GenericFor { names, iterators, body, iter_line, .. } => self.in_loop(|it| {
                it.push_exactly(iterators, 3);
                it.generic_for(names, body, *iter_line);
            }),
            Stat::Break { .. } => self.exit_loop(),
            Stat::Return { values, .. } => self.return_values(values),
        }
    }

    fn declare(&mut self, names: impl IntoIterator<Item = impl AsRef<str>>) {
        names.into_iter().for_each(|name| self.scopes.declare(&mut self.code, name.as_ref()));
    }

    /// Compiles a block in a scope of its own, which begins with the variables of its loop.
    fn block(&mut self, variables: &[String], block: &Block) {
        let level = self.scopes.level();
        self.declare(variables);
        self.statements(block);
        self.scopes.close(&mut self.code, level);
        self.scopes.forget(&mut self.code, level);
    }

    fn assignment(&mut self, targets: &[Expr], values: &[Expr]) {
        let Some(mut places) = targets.iter().map(|it| self.place(it)).collect::<Option<Vec<_>>>()
        else {
            return self.code.fail((self.code.line(), "syntax error near '='"));
        };
        match (&places[..], values) {
            ([Place::Variable(Variable::Local(local))], [value]) => self.evaluate(value, *local),
            ([place], [value]) => {
                let is_field = matches!(place, Place::Field(..));
                let value = if is_field { self.operand(value) } else { self.register(value) };
                self.store(*place, value);
            }
            _ => {
                self.detach(&mut places);
                let first = self.code.free();
                self.push_exactly(values, places.len() as u32);
                for (index, place) in places.into_iter().enumerate().rev() {
                    self.store(place, first + index as Register);
                }
            }
        }
    }

    /// Copies locals that the statement both assigns and indexes with, as in `t[i], i = ...`. Places are stored from right
    /// to left, so the index would otherwise see the new value.
    fn detach(&mut self, places: &mut [Place]) {
        let mut is_assigned = vec![false; self.scopes.level() as usize];
        for place in places.iter_mut().rev() {
            match place {
                Place::Variable(Variable::Local(local)) => is_assigned[*local as usize] = true,
                Place::Field(table, key) => {
                    for operand in [table, key] {
                        if is_assigned.get(*operand as usize) == Some(&true) {
                            let copy = self.code.free();
                            self.code.copy(copy, std::mem::replace(operand, copy));
                            self.code.set_free(copy + 1);
                        }
                    }
                }
                _ => {}
            }
        }
    }

    /// Stores a register in a place. For a field, `value` may also be a constant operand.
    fn store(&mut self, place: Place, value: u32) {
        match place {
            Place::Variable(Variable::Local(local)) => self.code.copy(local, value),
            Place::Variable(Variable::Upvalue(it)) => {
                self.code.emit(OpCode::SetUpval, value, it, 0)
            }
            Place::Global(name) => self.code.emit_indexed(OpCode::SetGlobal, value, name),
            Place::Field(table, key) => self.code.emit(OpCode::SetTable, table, key, value),
        }
    }

    /// Compiles `function a.b:c() ... end`.
    fn definition(&mut self, path: &FuncName, function: &FuncBody) {
        let (mut place, table) = (self.named(&path.parts[0]), self.code.free());
        for field in path.parts[1..].iter().chain(&path.method) {
            self.load(place, table);
            self.code.set_free(table + 1);
            place = Place::Field(table, self.constant_operand(name(field)));
        }
        let value = self.code.free();
        self.code.make_room(1);
        self.closure(function, path.method.is_some(), value);
        self.store(place, value);
        self.code.set_last_line(function.span.line);
    }

    fn conditional(&mut self, conditions: &[Expr], bodies: &[Block], otherwise: Option<&Block>) {
        let mut ends = Vec::new();
        for (index, (condition, body)) in conditions.iter().zip(bodies).enumerate() {
            let failures = self.unless(condition);
            self.block(&[], body);
            if index + 1 < conditions.len() || otherwise.is_some() {
                ends.push(self.code.jump(OpCode::Jmp, 0));
            }
            self.code.land(failures);
        }
        otherwise.into_iter().for_each(|body| self.block(&[], body));
        self.code.land(ends);
    }

    /// Tests a condition, and returns the jumps that are taken if it is false.
    fn unless(&mut self, condition: &Expr) -> Vec<Position> {
        let mut jumps = Vec::new();
        self.branch(condition, false, &mut jumps);
        jumps
    }

    /// Compiles a loop, whose `break` statements lead to its end.
    fn in_loop(&mut self, compile: impl FnOnce(&mut Self)) {
        self.loops.push(Loop { level: self.scopes.level(), exits: Vec::new() });
        compile(self);
        let Loop { level, exits } = self.loops.pop().expect("it was pushed");
        self.scopes.forget(&mut self.code, level);
        self.code.land(exits);
    }

    fn exit_loop(&mut self) {
        let innermost = self.loops.last_mut().expect("the parser refuses `break` outside of loops");
        self.scopes.close(&mut self.code, innermost.level);
        innermost.exits.push(self.code.jump(OpCode::Jmp, 0));
    }

    fn jump_to(&mut self, target: Position) {
        let jump = self.code.jump(OpCode::Jmp, 0);
        self.code.aim([jump], target);
    }

    fn while_loop(&mut self, condition: &Expr, body: &Block) {
        let start = self.code.here();
        let exits = self.unless(condition);
        self.block(&[], body);
        self.jump_to(start);
        self.code.land(exits);
    }

    /// The condition sees the locals of the body, so both of its outcomes must close them.
    fn repeat(&mut self, body: &Block, condition: &Expr) {
        let (start, level) = (self.code.here(), self.scopes.level());
        self.statements(body);
        let again = self.unless(condition);
        if !self.scopes.is_captured(level) {
            return self.code.aim(again, start);
        }
        self.exit_loop();
        self.code.land(again);
        self.scopes.close(&mut self.code, level);
        self.jump_to(start);
    }

    /// Compiles the rest of a loop whose start and limit are pushed.
    fn numeric_for(&mut self, variable: &str, step: Option<&Expr>, body: &Block, line: u32) {
        let first = self.scopes.level();
        match step {
            Some(step) => self.evaluate(step, first + 2),
            None => self.load_constant(Constant::Number(1_f64.to_bits()), first + 2),
        }
        self.declare(["(for index)", "(for limit)", "(for step)"]);
        let entry = self.code.jump(OpCode::ForPrep, first);
        self.block(&[variable.to_owned()], body);
        self.code.land([entry]);
        let next = self.code.jump(OpCode::ForLoop, first);
        self.code.set_last_line(line);
        self.code.aim([next], entry + 1);
    }

    /// Compiles the rest of a loop whose iterator, state and control value are pushed.
    fn generic_for(&mut self, variables: &[String], body: &Block, line: u32) {
        let first = self.scopes.level();
        self.declare(["(for generator)", "(for state)", "(for control)"]);
        // Each step copies the three for its call.
        self.code.make_room(3);
        let entry = self.code.jump(OpCode::Jmp, 0);
        self.block(variables, body);
        self.code.land([entry]);
        self.code.emit(OpCode::TForLoop, first, 0, variables.len() as u32);
        self.code.set_last_line(line);
        self.jump_to(entry + 1);
    }

    fn return_values(&mut self, values: &[Expr]) {
        let free = self.code.free();
        let (first, count) = match values {
            [call @ (Expr::Call { .. } | Expr::MethodCall { .. })] => {
                self.call(call, OpCode::TailCall, None);
                (free, None)
            }
            [variable @ Expr::Name(..)] => (self.register(variable), Some(1)),
            _ => (free, self.push_all(values)),
        };
        self.code.emit(OpCode::Return, first, count_operand(count), 0);
    }
}
