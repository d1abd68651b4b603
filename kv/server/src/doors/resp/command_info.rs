//! `COMMAND`: descriptions of the commands from the table.

use proto::resp::{Command, Writer};

use super::args::{SYNTAX, is};
use super::permissions::operation;
use super::problem::Problem;
use super::spec::Spec;
use super::subcommands::{help, subcommands, takes};
use super::table::{COMMANDS, by_name};
use types::{Keys, glob};

/// `COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...] | GETKEYS command]`, whose subcommand and
/// number of arguments the table has checked.
pub(super) fn describe(command: &Command, out: &mut Writer<'_>) -> Result<(), Problem> {
    let named = || -> Vec<Option<&'static Spec>> {
        match command.len() {
            0..=2 => COMMANDS.iter().map(Some).collect(),
            _ => command.iter().skip(2).map(by_name).collect(),
        }
    };
    let subcommand = command.get(1).map(<[u8]>::to_ascii_lowercase);
    match subcommand.as_deref() {
        None => {
            out.array(COMMANDS.len());
            COMMANDS.iter().for_each(|spec| write_info(spec, out));
        }
        Some(b"count") => out.integer(i64::try_from(COMMANDS.len()).unwrap_or(i64::MAX)),
        Some(b"list") => return list(command, out),
        Some(b"info") => {
            let specs = named();
            out.array(specs.len());
            for spec in specs {
                match spec {
                    Some(spec) => write_info(spec, out),
                    None => out.null_array(),
                }
            }
        }
        Some(b"docs") => {
            let specs: Vec<&Spec> = named().into_iter().flatten().collect();
            out.map(specs.len());
            specs.into_iter().for_each(|spec| write_docs(spec, out));
        }
        Some(b"getkeys") => return keys(command, out),
        Some(_) => help("command", out),
    }
    Ok(())
}

/// `COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]`
fn list(command: &Command, out: &mut Writer<'_>) -> Result<(), Problem> {
    let filter = match command.len() {
        2 => None,
        5 if is(command, 2, "filterby") => Some(command[4].to_ascii_lowercase()),
        _ => return Err(SYNTAX),
    };
    let is_listed = |spec: &&Spec| match &filter {
        None => true,
        Some(wanted) if is(command, 3, "pattern") => glob::matches(wanted, spec.name.as_bytes()),
        Some(wanted) if is(command, 3, "aclcat") => {
            operation(spec, None).categories.iter().any(|it| it.as_bytes() == wanted)
        }
        // There are no modules.
        Some(_) => false,
    };
    if filter.is_some() && !["pattern", "aclcat", "module"].iter().any(|it| is(command, 3, it)) {
        return Err(SYNTAX);
    }
    let specs: Vec<&Spec> = COMMANDS.iter().filter(is_listed).collect();
    out.array(specs.len());
    specs.into_iter().for_each(|spec| out.bulk(spec.name.as_bytes()));
    Ok(())
}

/// `COMMAND GETKEYS command`
fn keys(command: &Command, out: &mut Writer<'_>) -> Result<(), Problem> {
    let spec = by_name(&command[2]).ok_or(Problem::Text("ERR Invalid command specified"))?;
    let words = command.len() - 2;
    if !takes(spec.arity, words) {
        let text = "ERR Invalid number of arguments specified for command";
        return Err(Problem::Text(text));
    }
    let places: Vec<usize> =
        spec.keys.positions(&command.iter().skip(2).collect::<Vec<_>>()).collect();
    if places.is_empty() && !spec.is_script() {
        return Err(Problem::Text("ERR The command has no key arguments"));
    }
    out.array(places.len());
    places.into_iter().for_each(|at| out.bulk(&command[at + 2]));
    Ok(())
}

/// Writes the entry of a command in `COMMAND INFO`.
fn write_info(spec: &Spec, out: &mut Writer<'_>) {
    write_entry(spec, None, spec.arity, out);
    let subcommands = subcommands(spec.name);
    out.array(subcommands.len());
    for (name, arity) in subcommands {
        write_entry(spec, Some(name), *arity, out);
        out.array(0);
    }
}

/// Writes the entry of a command or subcommand up to its own subcommands.
fn write_entry(spec: &Spec, subcommand: Option<&'static str>, arity: i64, out: &mut Writer<'_>) {
    let operation = operation(spec, subcommand);
    out.array(10);
    out.bulk(operation.to_string().as_bytes());
    out.integer(arity);
    // This flag tells clients to use `COMMAND GETKEYS`, since the positions below do not cover all keys.
    let movable = (!matches!(spec.keys, Keys::Fixed(..))).then_some(&"movablekeys");
    out.set(spec.flags.len() + movable.iter().len());
    spec.flags.iter().chain(movable).for_each(|flag| out.simple(flag));
    let (first, last, step) = spec.keys.fixed();
    [first, last, step].into_iter().for_each(|number| out.integer(number));
    out.set(operation.categories.len());
    operation.categories.iter().for_each(|category| out.simple(&format!("@{category}")));
    // There are neither tips nor key specifications.
    out.array(0);
    out.array(0);
}

/// Writes the entry of a command in `COMMAND DOCS`.
fn write_docs(spec: &Spec, out: &mut Writer<'_>) {
    out.bulk(spec.name.as_bytes());
    out.map(3);
    let facts = [("summary", spec.summary), ("since", spec.since), ("group", spec.group.name())];
    for (key, value) in facts {
        out.bulk(key.as_bytes());
        out.bulk(value.as_bytes());
    }
}
