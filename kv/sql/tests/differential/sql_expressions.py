"""The grammar of expressions.

A TIME never meets a date, because MySQL would complete it with the current day.
"""

import random
from collections.abc import Mapping

import sql_columns as values
from sql_columns import Type, strings
from sql_grammar import Grammar, Rules, choices

WORDS = {
    "compared": choices("=; =; =; <>; <; <=; >; >=; <=>"),
    "arithmetic": choices("+; +; -; -; *; *; /; DIV; %"),
    "bitwise": choices("&; |; ^; <<; >>"),
    "not": ["", "", "NOT "],
    "direction": ["", " DESC"],
    "sign": choices("+; -"),
    "small": choices("0; 1; 1; 2; 2; 3; 5; -1; -2"),
    "position": choices("1; 2; 3"),
    "choose": choices("COALESCE; IFNULL; NULLIF; LEAST; GREATEST"),
    "of_number": choices("ABS; SIGN; ROUND; FLOOR; CEIL; SQRT; LN; LOG10; BIT_COUNT"),
    "text_to_number": choices("LENGTH; CHAR_LENGTH; ASCII; ORD; CRC32"),
    "of_text": choices("UPPER; LOWER; TRIM; LTRIM; RTRIM; REVERSE; QUOTE; HEX; MD5; TO_BASE64"),
    "date_part": choices("""YEAR; QUARTER; MONTH; DAY; DAYOFYEAR; DAYOFWEEK; WEEKDAY; WEEKOFYEAR; WEEK; YEARWEEK;
        TO_DAYS; HOUR; MINUTE; SECOND; MICROSECOND; UNIX_TIMESTAMP"""),
    "time_part": choices("HOUR; MINUTE; SECOND; MICROSECOND; TIME_TO_SEC"),
    "number_type": choices("SIGNED; UNSIGNED; DECIMAL(10,2); DECIMAL(20,5); DECIMAL; DOUBLE"),
    "date_type": choices("DATE; DATETIME; DATETIME(3)"),
    "unit": choices("MICROSECOND; SECOND; MINUTE; HOUR; DAY; DAY; WEEK; MONTH; MONTH; QUARTER; YEAR"),
    "interval": choices("""{amount} {unit}; {amount} {unit}; {amount} {unit}; {amount} {unit}; '1:30' HOUR_MINUTE;
        '1-2' YEAR_MONTH; '1 12' DAY_HOUR; '-1 02:03:04' DAY_SECOND; 0.5 SECOND"""),
    "amount": choices("0; 1; 1; -1; 7; 30; 12; 365; '2'; 1.5; id; NULL"),
    "week_mode": choices("0; 1; 2; 3; 4; 5; 6; 7"),
    "date_format": strings("%Y-%m-%d|%Y-%m|%d/%m/%y|%H:%i:%s|%Y%m%d|%W %M %D|%a %b %e %l:%i %p|%x-%v %X-%V|%j %U %u %w"
                           "|%T.%f|%r|%Y-%m-%d %H:00:00"),
    "parsed_format": strings("%Y-%m-%d|%Y-%m-%d %H:%i:%s|%Y-%m-%d %H:%i:%s.%f|%m/%d/%Y|%Y%m%d|%Y-%m-%dT%T"),
    "offset": strings("+00:00|+02:00|-08:00|+05:30"),
    "pattern": strings("a%|%b%|_|%|1%|%0|A_c|2024-03%|%.5%|50\\%|"),
    "regexp": strings("^a|b+|[0-9]+|^[a-c]*$|a.c|^$|[.]5"),
    "path": strings('$|$.a|$.a|$.a|$.b|$.b|$.c|$.c.a|$.b[0]|$.b[1]|$[0]|$[1]|$[4].a|$[last]|$."k y"|$.none'),
    "key": strings("a|b|c|k y"),
    "json_change": choices("JSON_SET; JSON_INSERT; JSON_REPLACE; JSON_ARRAY_APPEND"),
    "one_or_all": strings("one|all"),
}

LEAVES = {
    "int_literal": choices("0; 1; 1; 2; 3; -1; 10; 100; 255; 2024; 2147483648; 9007199254740993; TRUE; FALSE"),
    "decimal_literal": choices("0.0; 0.1; 0.5; 1.0; 1.5; -2.5; 19.99; 2.675; 0.001"),
    "float_literal": choices("0e0; 1e0; 0.1e0; 2.5e0; -1.5e0; 1e10"),
    "bit_literal": choices("b'1'; b'1000001'"),
    "year_literal": choices("2024; 1999"),
    "numeral_literal": values.NUMERALS,
    "text_literal": values.WORDS,
    "bytes_literal": choices("x'61'; x'3130'; _binary'A'"),
    "enum_literal": strings("a|b|x,y"),
    "dated_literal": values.DATES * 2 + values.MOMENTS * 2 + values.FINE_MOMENTS + values.LOOSE_DATES,
    "bad_date": values.BAD_DATES,
    "date_literal": [f"DATE {it}" for it in values.DATES] + [f"TIMESTAMP {it}" for it in values.MOMENTS],
    "date_number": choices("20240305; 20240229; 20240305143015; 240305; 20000101; 2024; 0"),
    "time_literal": [f"TIME {it}" for it in values.TIMES[:4]],
    "time_string": values.TIMES + strings("14:30|9:5|143015|1 02:00:00"),
    "json_literal": values.DOCUMENTS,
    "scalar_literal": values.JSON_SCALARS,
    "null": ["NULL"],
    "number": choices("""{int_column}; {int_column}; {int_column}; {decimal_column}; {decimal_column}; {float_column};
        {float_column}; {int_literal}; {int_literal}; {decimal_literal}; {float_literal}"""),
    "text": choices("{text_column}; {text_column}; {text_column}; {numeral_column}; {text_literal}; {numeral_literal}"),
    "date": choices("{date_column}; {date_column}; {date_column}; {date_column}; {date_literal}"),
    "time": choices("{time_column}; {time_column}; {time_column}; {time_literal}"),
    "json": choices("{json_column}; {json_column}; {scalar_column}"),
    "rare": choices("""{bit_column}; {year_column}; {enum_column}; {enum_column}; {bytes_column}; {bytes_literal};
        {null}; {null}"""),
    # What applications use where the first word of the symbol is meant.
    "number_like": ["{number}"] * 8 + choices("{numeral_column}; {numeral_literal}; {text}; {rare}"),
    "text_like": ["{text}"] * 7 + choices("{number}; {date}; {rare}"),
    "date_like": ["{date}"] * 7 + ["{dated_literal}"] * 5 + choices("""{dated_column}; {dated_column}; {date_number};
        {bad_date}; {null}"""),
    "time_like": choices("{time}; {time}; {time}; {time_string}; {time_string}; {int_literal}"),
    "json_like": choices("{json}; {json}; {json}; {json_literal}"),
    "json_member": choices("{number}; {text}; {text}; {json}; {date}; {int_literal}; {null}"),
    "any": choices("{number}; {number}; {number}; {text}; {text}; {text}; {date}; {rare}"),
}

OPERATIONS = {
    "number": ["({number_like} {arithmetic} {number_like})"] * 6 + choices("""(- {number_like});
        ({number_like} {bitwise} {number_like}); {of_number}({number_like}); {of_number}({number_like});
        ROUND({number_like}, {small}); TRUNCATE({number_like}, {small}); POW({number_like}, {small});
        CAST({any} AS {number_type}); {choose}({number_like}, {number_like}); {choose}({number_like}, {number_like});
        IF({mixed_test}, {number_like}, {number_like}); {text_to_number}({text_like});
        LOCATE({text_like}, {text_like}); FIND_IN_SET({text_like}, {text_like}); FIELD({any}, {any+})"""),
    "text": choices("""CONCAT({text_like+}); CONCAT({any}, {any}); CONCAT_WS('-', {any+}); {of_text}({text_like});
        {of_text}({text_like}); LEFT({text_like}, {small}); RIGHT({text_like}, {small});
        SUBSTRING({text_like}, {small}); SUBSTRING({text_like}, {small}, {small});
        SUBSTRING_INDEX({text_like}, {text_literal}, {small}); LPAD({text_like}, {small}, '0');
        RPAD({text_like}, {small}, {text_literal}); REPLACE({text_like}, {text_like}, {text_literal});
        REPEAT({text_like}, {small}); INSERT({text_like}, {small}, {small}, {text_literal});
        ELT({position}, {any+}); FORMAT({number_like}, {small}); CAST({any} AS CHAR); {choose}({text_like}, {any});
        REGEXP_REPLACE({text}, {regexp}, '-'); REGEXP_SUBSTR({text}, {regexp});
        (CASE WHEN {mixed_test} THEN {any} ELSE {any} END); (CASE {any} WHEN {any} THEN {text_like} END)"""),
    "mixed_test": ["({any} {compared} {any})", "({number_like} {compared} {number_like})"] * 3 + choices("""
        ({text_like} {compared} {text_like}); ({date} {compared} {date_like}); ({time} {compared} {time_like});
        ({number_like} {not}BETWEEN {number_like} AND {number_like});
        ({text_like} {not}BETWEEN {text_like} AND {text_like}); ({number_like} {not}IN ({number_like+}));
        ({text_like} {not}IN ({text_like+})); ({any} IS {not}NULL); ({number_like} IS {not}TRUE); (NOT {number_like});
        ({text_like} {not}LIKE {pattern}); ({text} REGEXP {regexp});
        (({number_like}, {text_like}) {compared} ({number_like}, {text_like}))"""),
    "date": ["({date_like} {sign} INTERVAL {interval})"] * 4 + choices("""DATE({date_like}); TIMESTAMP({date_like});
        LAST_DAY({date_like}); CAST({date_like} AS {date_type}); {choose}({date}, {date_like});
        TIMESTAMPADD({unit}, {amount}, {date_like}); ADDTIME({date}, {time_like}); SUBTIME({date}, {time_like});
        FROM_UNIXTIME({number}); FROM_DAYS(739315 + {amount}); MAKEDATE({year_column}, {amount});
        STR_TO_DATE({dated_column}, {parsed_format}); CONVERT_TZ({date_like}, {offset}, {offset})"""),
    "time": choices("""TIME({date}); TIME({time_like}); CAST({time_like} AS TIME); SEC_TO_TIME({number});
        TIMEDIFF({date}, {date_like}); TIMEDIFF({time}, {time_like}); ADDTIME({time}, {time_like});
        SUBTIME({time}, {time_like}); MAKETIME({amount}, {amount}, {amount}); {choose}({time}, {time_like})"""),
    "date_value": choices("""{date}; {date}; {date}; {time}; {date_part}({date_like}); {date_part}({date_like});
        {time_part}({time_like}); WEEK({date_like}, {week_mode}); YEARWEEK({date_like}, {week_mode});
        EXTRACT({unit} FROM {date_like}); DATEDIFF({date_like}, {date_like}); DAYNAME({date_like});
        MONTHNAME({date_like}); TIMESTAMPDIFF({unit}, {date_like}, {date_like}); ({date} + 0);
        DATE_FORMAT({date_like}, {date_format}); TIME_FORMAT({time_like}, '%H:%i:%s'); CONCAT({date}, '')"""),
    "date_test": ["({date} {compared} {date_like})"] * 5 + choices("""({time} {compared} {time_like});
        ({date} {not}BETWEEN {date_like} AND {date_like}); ({date} {not}IN ({date_like+})); ({date} LIKE {pattern});
        ({year_column} {compared} {number_like}); ({date_like} IS {not}NULL)"""),
    "json": ["({json_column}->{path})"] * 4 + choices("""JSON_EXTRACT({json_like}, {path}); JSON_ARRAY({json_member+});
        JSON_OBJECT({key}, {json_member}, {key}, {json_member}); {json_change}({json_like}, {path}, {json_member});
        {json_change}({json_like}, {path}, {json_member}); JSON_REMOVE({json_like}, {path}); JSON_KEYS({json_like});
        CAST({json_member} AS JSON); CAST({scalar_literal} AS JSON); COALESCE({json}, {json})"""),
    "json_value": choices("""{json}; {json}; {json}; ({json_column}->>{path}); JSON_UNQUOTE({json});
        JSON_TYPE({json_like}); JSON_LENGTH({json_like}); JSON_LENGTH({json_like}, {path}); JSON_QUOTE({text});
        JSON_VALID({json_member}); CAST({json} AS {number_type}); CAST({json} AS CHAR);
        ({json} {arithmetic} {number}); CONCAT({json}, ''); IFNULL({json}, {json_member})"""),
    "json_test": ["({json} {compared} {json_member})"] * 4 + choices("""({json} {compared} {json});
        (({json_column}->>{path}) {compared} {any}); ({json} IS {not}NULL); ({json} LIKE {pattern});
        JSON_CONTAINS({json_like}, {scalar_literal}); JSON_CONTAINS({json_like}, {json_like});
        JSON_CONTAINS({json_like}, {scalar_literal}, {path});
        JSON_CONTAINS_PATH({json_like}, {one_or_all}, {path+})"""),
    # Each family defines `test`.
    "condition": ["{test}"] * 6 + choices("({test} AND {test}); ({test} OR {test}); (NOT {test})"),
}


def grammar(rng: random.Random, columns: Mapping[str, Type], words: Rules, leaves: Rules | None = None,
            operations: Rules | None = None) -> Grammar:
    """Returns the common grammar, with the rules of a family."""
    # The arrow cannot follow a literal.
    has_json = any(kind.domain == "json" for kind in columns.values())
    common = {name: [it for it in rules if has_json or "->" not in it] for name, rules in OPERATIONS.items()}
    return Grammar(rng, columns, {**WORDS, **words}, {**LEAVES, **(leaves or {})}, {**common, **(operations or {})})
