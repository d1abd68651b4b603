//! The contexts in which functions read their arguments, and their use of collations.

use crate::datum::Context::{self, Any, DateParts, Integer, Moment, Real, Time, Truth};

/// Returns the context of an argument of a function, which is given by its first name.
pub(super) fn context(function: &str, position: usize) -> Context {
    // The last context also applies to all further arguments.
    let contexts: &[Context] = match function {
        "not" | "xor" | "istrue" | "isfalse" => &[Truth],
        "-" | "abs" | "sign" | "floor" | "ceil" | "pow" | "sqrt" | "exp" | "log" | "log2"
        | "log10" | "sin" | "cos" | "tan" | "cot" | "asin" | "acos" | "atan" | "radians"
        | "degrees" | "sec_to_time" | "from_unixtime" => &[Real],
        "round" | "truncate" | "format" => &[Real, Integer],
        "~" | "&" | "|" | "^" | "<<" | ">>" | "bit_count" | "signed" | "unsigned" | "space"
        | "char" | "inet_ntoa" | "from_days" | "makedate" | "period_add" | "period_diff"
        | "random_bytes" | "seeded_rand" => &[Integer],
        "binary<<" | "binary>>" | "conv" | "left" | "right" | "substring" | "repeat" | "sha2"
        | "uuid_to_bin" | "bin_to_uuid" => &[Any, Integer],
        "substring_index" | "locate" => &[Any, Any, Integer],
        "lpad" | "rpad" => &[Any, Integer, Any],
        "insert" => &[Any, Integer, Integer, Any],
        "elt" | "make_set" => &[Integer, Any],
        "last_insert_id" => &[Integer],
        "get_lock" => &[Any, Real],
        "regexp_substr" => &[Any, Any, Integer, Integer, Any],
        "regexp_instr" => &[Any, Any, Integer, Integer, Integer, Any],
        "regexp_replace" => &[Any, Any, Any, Integer, Integer, Any],
        "maketime" => &[Integer, Integer, Real],
        "year" | "quarter" | "month" | "day" | "year_month" | "date_format" => &[DateParts, Any],
        "date" | "dayofyear" | "dayofweek" | "weekday" | "weekofyear" | "to_days"
        | "to_seconds" | "last_day" | "dayname" | "monthname" | "datediff" => &[Moment],
        "week" | "yearweek" => &[Moment, Integer],
        "timestamp" | "date_add" | "date_sub" | "convert_tz" | "from_utc" | "to_utc" => {
            &[Moment, Any]
        }
        "timestampdiff" => &[Moment, Moment, Any],
        "time" | "hour" | "minute" | "second" | "microsecond" | "time_to_sec" => &[Time],
        "time_format" | "extract_time" => &[Time, Any],
        "addtime" | "subtime" => &[Any, Time],
        _ => &[Any],
    };
    contexts[position.min(contexts.len() - 1)]
}

/// Whether the result of a function has the collation of its arguments, and not that of the connection.
pub(super) fn inherits_collation(function: &str) -> bool {
    matches!(
        function,
        "concat"
            | "concat_ws"
            | "upper"
            | "lower"
            | "left"
            | "right"
            | "substring"
            | "substring_index"
            | "ltrim"
            | "rtrim"
            | "trim"
            | "lpad"
            | "rpad"
            | "replace"
            | "reverse"
            | "repeat"
            | "elt"
            | "make_set"
            | "insert"
            | "quote"
            | "regexp_substr"
            | "regexp_replace"
            | "coalesce"
            | "any_value"
            | "nullif"
            | "least"
            | "greatest"
            | "least_date"
            | "greatest_date"
    )
}

/// Whether a function compares its arguments, which then must agree on a collation.
pub(super) fn compares_text(function: &str) -> bool {
    function.starts_with("regexp_")
        || matches!(
            function,
            "like"
                | "strcmp"
                | "locate"
                | "instr"
                | "find_in_set"
                | "field"
                | "nullif"
                | "least"
                | "greatest"
                | "least_date"
                | "greatest_date"
        )
}

pub(super) fn reads_text(function: &str) -> bool {
    function.starts_with("regexp_")
        || matches!(
            function,
            "length"
                | "char_length"
                | "bit_length"
                | "like"
                | "strcmp"
                | "locate"
                | "instr"
                | "find_in_set"
                | "crc32"
                | "ascii"
                | "ord"
        )
}

pub(super) fn subject(function: &str) -> Option<usize> {
    match function {
        "replace" | "field" | "instr" | "trim" | "ltrim" | "rtrim" | "lpad" | "rpad" | "insert"
        | "substring_index" => Some(0),
        "locate" => Some(1),
        _ => None,
    }
}
