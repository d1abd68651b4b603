//! The effect that the receiver of a `SELECT`'s rows has on their values: [`Destination`].

use super::operand::{map_results, read};
use crate::datum::{Context, Type};
use crate::plan::Expr;

/// The receiver of the rows of a `SELECT`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Destination {
    /// Another part of the statement, which gets values of exactly their types.
    #[default]
    Query,
    Client,
    /// The table with this id, in a mode that rejects zero dates.
    Table(u64),
}

impl Destination {
    /// Converts an item of the select list.
    pub(super) fn convert(self, item: Expr) -> Expr {
        match (self, &item) {
            (Destination::Client, _) => unpadded(item),
            // MySQL buffers the rows that come from the target itself, and checks their dates before it sorts or inserts any.
            (Destination::Table(id), Expr::Field(field))
                if field.ty.is_moment()
                    && field.origin.as_ref().is_some_and(|it| it.0.id == id) =>
            {
                read(item, Context::BufferedMoment)
            }
            _ => item,
        }
    }
}

/// Leaves each branch of a decimal `CASE` its own number of digits: `IF(TRUE, 0, 1.50)` is shown as `0`.
fn unpadded(expr: Expr) -> Expr {
    match expr {
        Expr::Case(parts, ty @ Type::Decimal(..)) => {
            let untyped = Expr::Case(map_results(parts, unpadded), Type::Null);
            Expr::Read(Box::new(untyped), Context::Decimal, ty)
        }
        other => other,
    }
}
