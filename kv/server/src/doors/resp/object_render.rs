//! Rendering of sets and hashes in the protocol of redis: [`ObjectRender`].

use bytes::Bytes;
use node::Failure;
use proto::resp::{Writer, parse_integer};
use proto::ring::{Content, Object};

use super::render::write_failure;

/// Form of the answer to a command on an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ObjectRender {
    /// Number of elements or fields that were added or removed.
    Changed,
    /// All elements of a set.
    Members,
    /// Number of elements of a set.
    Size,
    /// Whether an element is in a set.
    Contains(Bytes),
    /// All fields of a hash with their values.
    Fields,
    /// The value of a field.
    Field(Bytes),
    /// The value of a field, as a number.
    Number(Bytes),
    /// The name of the object's type.
    Type,
}

impl ObjectRender {
    /// Appends the answer for an object. Returns false if it is an error.
    pub(super) fn write(&self, object: &Object, out: &mut Writer<'_>) -> bool {
        let integer = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let (members, fields): (&[Bytes], &[(Bytes, Bytes)]) = match &object.content {
            Content::Set(members) => (members, &[]),
            Content::Hash(fields) => (&[], fields),
            Content::Values(values) if values.is_empty() || *self == Self::Type => (&[], &[]),
            Content::Values(_) => return wrong_type(out),
        };
        let of_set =
            matches!(self, ObjectRender::Members | ObjectRender::Size | ObjectRender::Contains(_));
        let of_hash =
            matches!(self, ObjectRender::Fields | ObjectRender::Field(_) | ObjectRender::Number(_));
        if of_set && !fields.is_empty() || of_hash && !members.is_empty() {
            return wrong_type(out);
        }
        let value = |name: &Bytes| fields.iter().find(|(it, _)| it == name).map(|(_, it)| it);
        match self {
            ObjectRender::Changed => out.integer(integer(object.changed as usize)),
            ObjectRender::Size => out.integer(integer(members.len())),
            ObjectRender::Contains(member) => out.integer(i64::from(members.contains(member))),
            ObjectRender::Members => {
                out.set(members.len());
                members.iter().for_each(|member| out.bulk(member));
            }
            ObjectRender::Fields => {
                out.map(fields.len());
                for (name, value) in fields {
                    out.bulk(name);
                    out.bulk(value);
                }
            }
            ObjectRender::Field(name) => out.bulk_or_null(value(name).map(|it| &**it)),
            ObjectRender::Number(name) => {
                let number = value(name).and_then(|value| parse_integer(value));
                out.integer(number.unwrap_or_default());
            }
            ObjectRender::Type => out.simple(match &object.content {
                Content::Values(values) if !values.is_empty() => "string",
                _ if !members.is_empty() => "set",
                _ if !fields.is_empty() => "hash",
                _ => "none",
            }),
        }
        true
    }
}

fn wrong_type(out: &mut Writer<'_>) -> bool {
    write_failure(&Failure::WrongType, out);
    false
}
