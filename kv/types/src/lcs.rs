//! `LCS`: the longest common subsequence of two strings.

use bytes::Bytes;

use crate::args::{Args, integer};
use crate::reply::{Reply, Result, SYNTAX, WRONG_TYPE, refused};
use crate::workspace::Workspace;

/// Maximum product of the two lengths. The shorter string, and so the subsequence, then has fewer than 2^16 bytes.
const CELLS_MAX: usize = 1 << 25;

/// A part of the subsequence that is contiguous in both strings: where it starts in each, and its length.
type Run = ([usize; 2], usize);

pub(crate) fn lcs(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let string = |name| match space.string(name) {
        Err(error) if error == WRONG_TYPE => {
            Err(refused("ERR The specified keys must contain string values"))
        }
        found => found.map(|it| it.map(|it| it.data).unwrap_or_default()),
    };
    let (one, other, mut args) = (string(&words[1])?, string(&words[2])?, Args(&words[3..]));
    let (mut wants_len, mut wants_runs, mut wants_run_lens, mut run_len_min) =
        (false, false, false, 0);
    while !args.is_empty() {
        if args.eat("len") {
            wants_len = true;
        } else if args.eat("idx") {
            wants_runs = true;
        } else if args.eat("withmatchlen") {
            wants_run_lens = true;
        } else {
            run_len_min = integer(args.option("minmatchlen").ok_or(SYNTAX)?)?.max(0) as usize;
        }
    }
    if wants_len && wants_runs {
        return Err(refused("ERR If you want both the length and indexes, please just use IDX."));
    }
    if (one.len() + 1).saturating_mul(other.len() + 1) > CELLS_MAX {
        return Err(format!(
            "ERR the product of the lengths of the strings may be at most {CELLS_MAX}"
        )
        .into());
    }
    let runs = runs(&one, &other);
    let len = Reply::from(runs.iter().map(|it| it.1 as u64).sum::<u64>());
    let describe = |&(starts, len): &Run| {
        let spans = starts.map(|start| Reply::array([start as u64, (start + len - 1) as u64]));
        Reply::array(spans.into_iter().chain(wants_run_lens.then(|| (len as u64).into())))
    };
    Ok(match (wants_len, wants_runs) {
        (true, _) => len,
        (_, true) => {
            let matches = Reply::array(runs.iter().filter(|it| it.1 >= run_len_min).map(describe));
            Reply::record([("matches", matches), ("len", len)])
        }
        _ => Reply::Bulk(
            runs.iter().rev().flat_map(|([at, _], len)| &one[*at..at + len]).copied().collect(),
        ),
    })
}

/// Returns the runs of a longest common subsequence, the last first. Among several, it is the one that Redis chooses.
fn runs(one: &[u8], other: &[u8]) -> Vec<Run> {
    let width = other.len() + 1;
    // The length of the subsequence for each pair of prefixes.
    let mut lens = vec![0_u16; (one.len() + 1) * width];
    for (row, a) in (1..).zip(one) {
        for (at, b) in (row * width + 1..).zip(other) {
            lens[at] =
                if a == b { lens[at - width - 1] + 1 } else { lens[at - width].max(lens[at - 1]) };
        }
    }
    let (mut row, mut column, mut runs) = (one.len(), other.len(), Vec::new());
    while row > 0 && column > 0 {
        let pairs = one[..row].iter().rev().zip(other[..column].iter().rev());
        match pairs.take_while(|(a, b)| a == b).count() {
            0 if lens[(row - 1) * width + column] > lens[row * width + column - 1] => row -= 1,
            0 => column -= 1,
            len => {
                (row, column) = (row - len, column - len);
                runs.push(([row, column], len));
            }
        }
    }
    runs
}
