//! Messages between stores, and what clients and stores say to each other.

use rand::RngExt;

use super::{Asked, Event, World};
use crate::ask::{Ask, Reply, Told};
use crate::history::{Kind, Op};
use crate::invariants::Broken;
use crate::marks::mark;
use crate::network::Place;
use crate::outcome::Failure;
use crate::process::Process;
use crate::queue::{MILLI, Micros};
use crate::trace::What;

impl<P: Process> World<'_, P> {
    pub(super) fn send(&mut self, from: Place, to: Place, mut message: P::Message) {
        let now = self.queue.now();
        self.stats.messages += 1;
        if P::has_links() && !self.links.is_up(from, to) {
            return self.do_not_send(from, to, message);
        }
        let damage = if self.peace { 0 } else { self.scenario.damage };
        if damage > 0
            && self.chance.random_range(0..1000) < damage
            && P::damage(&mut message, &mut self.chance)
        {
            mark("a message is damaged");
        }
        let arrivals = self.network.send(now, from, to);
        if arrivals.delays[0].is_none() {
            self.trace.add(now, || {
                let text = P::describe(&message);
                What::Message { from, to, sent: now, arrived: false, text }
            });
        }
        if let Some(delay) = arrivals.delays[1].filter(|_| P::may_repeat(&message)) {
            let message = message.clone();
            self.queue.add(delay, Event::Deliver { from, to, sent: now, message });
        }
        if let Some(delay) = arrivals.delays[0] {
            self.queue.add(delay, Event::Deliver { from, to, sent: now, message });
        }
    }

    pub(super) fn deliver(
        &mut self,
        from: Place,
        to: Place,
        sent: Micros,
        message: P::Message,
    ) -> Result<(), Failure> {
        let now = self.queue.now();
        let Some(it) = self.stores.get(&to) else { return Ok(()) };
        let wait = it.paused_until.saturating_sub(now);
        if wait > 0 {
            // It finds its messages when it goes on.
            self.queue.add(wait, Event::Deliver { from, to, sent, message });
            return Ok(());
        }
        let (arrived, clock) = (it.program.is_some(), it.clock.read(now));
        self.trace.add(now, || {
            let text = P::describe(&message);
            What::Message { from, to, sent, arrived, text }
        });
        self.with(to, |program| program.receive(from, message, clock))
    }

    /// A client begins a call.
    pub(super) fn call(&mut self, client: Place) {
        let (now, scenario) = (self.queue.now(), self.scenario);
        let Some(it) = self.clients.get_mut(&client) else { return };
        let ask = match (self.closing, it.left.last()) {
            (true, None) => match self.last_asks.last().filter(|_| it.pinned.is_some()) {
                Some(ask) => ask.clone(),
                None => return,
            },
            (true, Some(key)) => Ask::one(Op::Get { key: key.clone() }),
            (false, _) => it.draw(&scenario.clients, now),
        };
        let key = ask.first_key().unwrap_or_default();
        let group = P::group(&scenario.features, key);
        let store = it.choose(group, &scenario.clients, scenario.stores);
        let call = self.invoke(client, &ask);
        self.note(client, false, || ask.short());
        self.queue.add(scenario.clients.timeout, Event::TimedOut { client, call });
        if let Some(delay) = self.network.send(now, client, store).delays[0] {
            self.queue.add(delay, Event::Request { client, store, call, ask });
        }
    }

    /// Records a client's invocation and returns its call id.
    pub(super) fn invoke(&mut self, client: Place, ask: &Ask) -> u64 {
        let now = self.queue.now();
        self.calls += 1;
        self.stats.calls += 1;
        let call = self.calls;
        let parts = ask.parts(&self.scenario.clients.all_keys());
        let first = self.parts;
        for (number, part) in (first..).zip(&parts) {
            self.history.push(now, client, number, Kind::Invoke { op: part.op.clone() });
        }
        self.parts += parts.len() as u64;
        if let Some(it) = self.clients.get_mut(&client) {
            it.waits = Some(Asked { call, ask: ask.clone(), parts, first });
        }
        call
    }

    /// Takes what a client waits for.
    fn waited(&mut self, client: Place, call: u64) -> Option<Asked> {
        self.clients.get_mut(&client)?.waits.take_if(|asked| asked.call == call)
    }

    pub(super) fn request(
        &mut self,
        client: Place,
        store: Place,
        call: u64,
        ask: &Ask,
    ) -> Result<(), Failure> {
        let now = self.queue.now();
        let it = self.store(store);
        let wait = it.paused_until.saturating_sub(now);
        if wait > 0 {
            let ask = ask.clone();
            self.queue.add(wait, Event::Request { client, store, call, ask });
            return Ok(());
        }
        let clock = it.clock.read(now);
        if it.program.is_none() {
            let why = "the connection is refused".to_owned();
            self.tell(store, client, call, Reply::Refused { why, leader: None });
            return Ok(());
        }
        it.calls.insert(call, client);
        self.note(store, false, || format!("is asked by client {client}: {}", ask.short()));
        match self.transactions.take_program(call) {
            Some(pushed) => self.with(store, |it| it.request_with(call, ask, pushed, clock)),
            None => self.with(store, |program| program.request(call, ask, clock)),
        }
    }

    /// A store answers a call.
    pub(super) fn answer(&mut self, store: Place, call: u64, reply: Reply) -> Result<(), Failure> {
        match self.store(store).calls.remove(&call) {
            Some(client) => {
                self.tell(store, client, call, reply);
                Ok(())
            }
            None => Err(Failure::Invariant(crate::invariants::Broken {
                name: "each call is answered once",
                detail: format!("store {store} answers call {call}, which is not open: {reply:?}"),
            })),
        }
    }

    fn tell(&mut self, store: Place, client: Place, call: u64, reply: Reply) {
        let now = self.queue.now();
        if let Some(delay) = self.network.send(now, store, client).delays[0] {
            self.queue.add(delay, Event::Reply { store, client, call, reply });
        }
    }

    /// A client hears of its call.
    pub(super) fn reply(
        &mut self,
        store: Place,
        client: Place,
        call: u64,
        reply: Reply,
    ) -> Result<(), Failure> {
        let (now, stores, think) =
            (self.queue.now(), self.scenario.stores, self.scenario.clients.think);
        if self.transactions.has(client) {
            self.replied(client, call, reply);
            return Ok(());
        }
        let Some(asked) = self.waited(client, call) else { return Ok(()) };
        let ends = asked.ask.ends(&asked.parts, &reply).map_err(|detail| Broken {
            name: "each call has an answer of its kind",
            detail: format!("store {store}, {}: {detail}", asked.ask.short()),
        })?;
        let Some(it) = self.clients.get_mut(&client) else { return Ok(()) };
        let mut pause = it.rng.random_range(0..=think);
        let text = match reply {
            Reply::Refused { why, leader } => {
                it.turn_to(leader, stores);
                pause += 10 * MILLI;
                format!("is refused: {why}")
            }
            Reply::Unknown { why } => {
                it.turn_to(None, stores);
                format!("does not know: {why}")
            }
            reply => {
                it.prefers(store);
                let is_served = match &reply {
                    Reply::Each(each) => each.iter().all(|told| matches!(told, Told::Answer(_))),
                    _ => true,
                };
                if self.closing && is_served && it.left.pop().is_none() {
                    self.last_asks.pop();
                }
                self.stats.answered += 1;
                format!("is told {reply:?}")
            }
        };
        self.trace.add(now, || What::Note { place: client, fault: false, text });
        for (number, kind) in (asked.first..).zip(ends) {
            self.history.push(now, client, number, kind);
        }
        self.queue.add(pause, Event::Client { client });
        Ok(())
    }

    pub(super) fn timed_out(&mut self, client: Place, call: u64) {
        let (now, stores) = (self.queue.now(), self.scenario.stores);
        let Some(asked) = self.waited(client, call) else { return };
        if let Some(it) = self.clients.get_mut(&client) {
            it.turn_to(None, stores);
        }
        self.stats.timeouts += 1;
        self.note(client, false, || "waits no longer".to_owned());
        for number in (asked.first..).take(asked.parts.len()) {
            let why = "no answer in time".to_owned();
            self.history.push(now, client, number, Kind::Info { why });
        }
        self.queue.add(0, Event::Client { client });
    }
}
