//! Single-decree Paxos (Lamport, "Paxos Made Simple", section 2). Each node plays all three roles.
//!
//! ```text
//!  proposer ── Prepare ──> acceptors ── Promise ──> proposer ── Accept ──> acceptors ── Accepted ──> learners
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use tinykv_net::{Context, Event, Message, Router};

/// A round and its proposer, so that no two proposers use the same one.
type Ballot = (u64, u64);

type Proposal = (Ballot, String);

/// Makes the state of an acceptor durable.
type Save = Box<dyn Fn(&Acceptor) -> io::Result<()> + Send>;

#[derive(Serialize, Deserialize)]
struct Prepare(Ballot);

/// The highest ballot that an acceptor has promised, which refuses all lower ones, and its last vote.
#[derive(Serialize, Deserialize)]
struct Promise(Ballot, Option<Proposal>);

#[derive(Serialize, Deserialize)]
struct Accept(Proposal);

#[derive(Serialize, Deserialize)]
struct Accepted(Proposal);

impl Message for Prepare {
    const OPCODE: u16 = 1;
}

impl Message for Promise {
    const OPCODE: u16 = 2;
}

impl Message for Accept {
    const OPCODE: u16 = 3;
}

impl Message for Accepted {
    const OPCODE: u16 = 4;
}

/// State of an acceptor, which must survive a crash.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Acceptor {
    promised: Ballot,
    accepted: Option<Proposal>,
}

struct Proposer {
    value: String,
    /// The ballot that waits for promises.
    ballot: Option<Ballot>,
    promises: BTreeMap<u64, Option<Proposal>>,
    /// The highest round that an acceptor has named.
    round: u64,
    /// Tick at which the next ballot begins.
    retry: u64,
    random: SmallRng,
}

pub(crate) struct Paxos {
    proposer: Proposer,
    acceptor: Acceptor,
    save: Save,
    /// The learner's tally: the acceptors of each proposal.
    votes: BTreeMap<Proposal, BTreeSet<u64>>,
    /// Values that a majority has accepted. Paxos guarantees that there is at most one.
    pub(crate) chosen: BTreeSet<String>,
}

pub(crate) fn router() -> Router<Paxos> {
    let proposer = Router::default().on_event(Paxos::propose).on(Paxos::promised);
    proposer.on(Paxos::prepare).on(Paxos::accept).on(Paxos::learn)
}

impl Paxos {
    pub(crate) fn new(
        value: &str,
        acceptor: Acceptor,
        seed: u64,
        save: impl Fn(&Acceptor) -> io::Result<()> + Send + 'static,
    ) -> Paxos {
        let (value, random) = (value.to_owned(), SmallRng::seed_from_u64(seed));
        let (promises, votes, chosen) = Default::default();
        let proposer = Proposer { value, ballot: None, promises, round: 0, retry: 3, random };
        Paxos { proposer, acceptor, save: Box::new(save), votes, chosen }
    }

    /// Phase 1a: begins a ballot, at random intervals so that two proposers do not duel for ever.
    fn propose(&mut self, context: &mut Context<Paxos>, event: Event) {
        if event != Event::Tick || !self.chosen.is_empty() || context.ticks() < self.proposer.retry
        {
            return;
        }
        let ballot = (self.proposer.round.max(self.acceptor.promised.0) + 1, context.id());
        // Its own promise keeps it from using the ballot again after a crash.
        self.store(ballot, self.acceptor.accepted.clone());
        self.proposer.ballot = Some(ballot);
        self.proposer.promises.clear();
        self.proposer.retry = context.ticks() + self.proposer.random.random_range(4..20);
        context.multicast(context.members(), &Prepare(ballot));
    }

    /// Phase 1b: promises to accept no lower ballot.
    fn prepare(&mut self, context: &mut Context<Paxos>, from: u64, Prepare(ballot): Prepare) {
        if ballot > self.acceptor.promised {
            self.store(ballot, self.acceptor.accepted.clone());
        }
        context.send(from, &Promise(self.acceptor.promised, self.acceptor.accepted.clone()));
    }

    /// Phase 2a: with a majority of promises, proposes the value of the highest vote among them, or its own.
    fn promised(&mut self, context: &mut Context<Paxos>, from: u64, promise: Promise) {
        let (proposer, Promise(ballot, vote)) = (&mut self.proposer, promise);
        proposer.round = proposer.round.max(ballot.0);
        if proposer.ballot != Some(ballot) {
            return;
        }
        proposer.promises.insert(from, vote);
        if is_majority(proposer.promises.len(), context) {
            proposer.ballot = None;
            let highest = proposer.promises.values().flatten().max();
            let value = highest.map_or(&proposer.value, |(_, value)| value);
            context.multicast(context.members(), &Accept((ballot, value.clone())));
        }
    }

    /// Phase 2b: votes, unless that breaks a promise.
    fn accept(&mut self, context: &mut Context<Paxos>, _: u64, Accept(proposal): Accept) {
        if proposal.0 >= self.acceptor.promised {
            self.store(proposal.0, Some(proposal.clone()));
            context.multicast(context.members(), &Accepted(proposal));
        }
    }

    fn learn(&mut self, context: &mut Context<Paxos>, from: u64, Accepted(proposal): Accepted) {
        let voters = self.votes.entry(proposal.clone()).or_default();
        voters.insert(from);
        if is_majority(voters.len(), context) {
            self.chosen.insert(proposal.1);
        }
    }

    /// Changes the acceptor durably. If the disk fails, the panic ends the handler before it sends anything.
    fn store(&mut self, promised: Ballot, accepted: Option<Proposal>) {
        let acceptor = Acceptor { promised, accepted };
        (self.save)(&acceptor).expect("the acceptor must be durable before it answers");
        self.acceptor = acceptor;
    }
}

fn is_majority(count: usize, context: &Context<Paxos>) -> bool {
    2 * count > context.members().len()
}
