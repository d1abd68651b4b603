//! The value that a column stores for the one that it is given, by `sql_mode` and the time zone.

use chrono::{MappedLocalTime, TimeDelta};

use super::Executor;
use crate::catalog::Column;
use crate::datum::{Type, Value, Zone, notation};
use crate::error::{Error, Kind, Result, bail, error};
use crate::plan::Expr;

/// A local time that occurs twice means its second moment if that is this close to the present: it came from `NOW()`.
const PRESENT: TimeDelta = TimeDelta::minutes(5);

/// The nearest value, and the error that storing it causes in strict mode.
type Converted = (Value, Option<Kind>);

impl Executor<'_> {
    /// Converts a value for a column of the row with a number.
    pub(crate) fn convert(&mut self, value: &Value, column: &Column, number: u64) -> Result<Value> {
        let Column { name, ty, is_not_null, .. } = column;
        let (mut converted, loss) = match ty.is_moment() && !value.is_null() {
            true => self.convert_moment(value, column)?,
            false => column.convert(value.clone()),
        };
        if let Some(kind) = loss {
            let problem = match kind {
                Kind::OutOfRange => "Out of range value",
                Kind::TooLong => "Data too long",
                Kind::Truncated => "Data truncated",
                _ => &format!("Incorrect {ty} value: '{:.64}'", value.to_text()),
            };
            let error =
                Error::new(kind.into(), format!("{problem} for column '{name}' at row {number}"));
            if *ty == Type::Json {
                return Err(error);
            }
            self.warn(error)?;
            if converted.is_null() {
                converted = ty.zero();
            }
        }
        if converted.is_null() && *is_not_null {
            let error = error!(NotNull, "Column '{name}' cannot be null");
            if self.is_single_insert { self.reject(error) } else { self.warn(error) }?;
            return Ok(if matches!(ty, Type::Enum(_)) { ty.cast("".into()) } else { ty.zero() });
        }
        Ok(converted)
    }

    /// Fails if the value of a JSON expression is a null that a column rejects. MySQL has another number for that error.
    pub(super) fn check_json_null(
        &self,
        source: &Expr,
        value: &Value,
        column: &Column,
        number: u64,
    ) -> Result<()> {
        if value.is_null()
            && column.is_not_null
            && self.is_strict
            && !self.is_single_insert
            && source.ty() == Type::Json
        {
            bail!(Truncated, "Data truncated for column '{}' at row {number}", column.name);
        }
        Ok(())
    }

    fn convert_moment(&self, value: &Value, column: &Column) -> Result<Converted> {
        let mode = self.resources.mode;
        // The plan of a generated column has converted its value.
        let zone = if column.generated.is_some() { Zone::UTC } else { self.resources.zone };
        let Some(read) = value.read_datetime() else {
            if value.means_zero_date() {
                return Ok((
                    column.ty.zero(),
                    mode.rejects_zero_dates.then_some(Kind::InvalidTime),
                ));
            }
            if !mode.rejects_zero_parts && notation::has_zero_part(&value.to_text()) {
                return Err(Error::unsupported("dates whose month or day is zero"));
            }
            return Ok(column.convert(value.clone()));
        };
        let (moment, is_skipped) = match (matches!(column.ty, Type::Timestamp(_)), read.has_offset)
        {
            (true, false) if zone != Zone::UTC => match zone.moments(read.value) {
                MappedLocalTime::Ambiguous(_, second)
                    if (chrono::Utc::now().naive_utc() - second).abs() < PRESENT =>
                {
                    (Some(second), false)
                }
                moments => (zone.utc(read.value), moments == MappedLocalTime::None),
            },
            (false, true) => (zone.local(read.value), false),
            _ => return Ok(column.convert(value.clone())),
        };
        let (converted, loss) = column.convert(moment.map(|it| Value::DateTime(it, 6)).into());
        Ok((
            converted,
            loss.or(
                (is_skipped || read.is_truncated || moment.is_none()).then_some(Kind::InvalidTime)
            ),
        ))
    }
}
