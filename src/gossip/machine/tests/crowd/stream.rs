//! Simulated TCP exchanges: handshake, request and answer, each delayed by its retransmissions.

use super::*;

/// The retransmission timeout of a SYN on Linux.
const FIRST_AGAIN: Duration = Duration::from_secs(1);

/// The retransmission timeout of data on a local network (Linux's `TCP_RTO_MIN`).
const DATA_AGAIN: Duration = Duration::from_millis(200);

/// The most retransmissions of a packet. Together they take far longer than any deadline here.
const TIMES: u32 = 8;

/// One exchange of lists; the number keeps it apart from others of the same pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamId(u64);

#[derive(Debug)]
pub(super) struct Step {
    id: StreamId,
    from: u16,
    to: u16,
    call: Call,
    doing: Doing,
}

#[derive(Debug)]
enum Doing {
    /// The caller is connected and sends its list.
    Ask,
    Question(Vec<u8>),
    Answer(Vec<u8>),
    /// The call has timed out or failed.
    End(Check),
}

impl Step {
    /// The sender and the receiver.
    pub(super) const fn way(&self) -> (u16, u16) {
        match self.doing {
            Doing::Question(_) => (self.from, self.to),
            Doing::Ask | Doing::Answer(_) | Doing::End(_) => (self.to, self.from),
        }
    }
}

impl Crowd {
    pub(super) fn exchange(&mut self, from: u16, to: u16) {
        self.run(from, Call::Exchange(addr(to)));
    }

    /// Opens the connection for a call.
    pub(super) fn run(&mut self, from: u16, call: Call) {
        let tuning = Tuning::default();
        let (to, patience) = match call {
            Call::Exchange(to) | Call::ExchangeWith(to, _) => (to.port(), tuning.join_deadline),
            Call::CheckSuspect(Identity { addr: to, .. }) | Call::CheckOldAddress(to, _) => {
                (to.port(), tuning.confirmation)
            }
        };
        self.last_event += 1;
        let id = StreamId(self.last_event);
        self.open.insert(id);
        let step = |doing| {
            Event::Stream(Step {
                id,
                from,
                to,
                call,
                doing,
            })
        };
        let handshake = self.delay(FIRST_AGAIN, 2);
        let life = self.agents[&to].life;
        let is_cut = self.is_cut(from, to) && self.leak != Leak::Streams;
        let is_reachable = life != Life::HostDown && !is_cut && handshake < patience;
        if !is_reachable {
            return self.schedule(patience, step(Doing::End(Check::Unreachable)));
        }
        if life == Life::Killed {
            return self.schedule(handshake, step(Doing::End(Check::Gone)));
        }
        self.schedule(handshake, step(Doing::Ask));
        self.schedule(patience, step(Doing::End(Check::Silent)));
    }

    /// The time to deliver `packets` packets in sequence, including retransmissions.
    fn delay(&mut self, again: Duration, packets: u32) -> Duration {
        let mut total = Duration::ZERO;
        for _ in 0..packets {
            total += self.latency();
            let lost = (0..TIMES).take_while(|_| self.is_lost()).count();
            total += again * (2_u32.pow(u32::try_from(lost).unwrap()) - 1);
        }
        total
    }

    pub(super) fn go_on(&mut self, step: Step) {
        let Step {
            id,
            from,
            to,
            call,
            doing,
        } = step;
        let next = |doing| {
            Event::Stream(Step {
                id,
                from,
                to,
                call,
                doing,
            })
        };
        match doing {
            Doing::Ask => {
                let asked = self.step(from, |machine, _| match call {
                    Call::CheckSuspect(suspect) => machine.ping(suspect.node_id),
                    _ => machine.list(),
                });
                let Some(question) = asked else { return };
                let after = self.delay(DATA_AGAIN, 1);
                self.schedule(after, next(Doing::Question(question.encode())));
            }
            Doing::Question(bytes) => {
                let answer = self.step(to, |machine, now| match Message::parse(&bytes).unwrap() {
                    Message::List(list) => machine.answer(now, *list),
                    Message::ListFor(_, list) => machine.answer_addressed(now, *list),
                    other => panic!("a question that is no list: {other:?}"),
                });
                let after = self.delay(DATA_AGAIN, 1);
                self.schedule(after, next(Doing::Answer(answer.encode())));
            }
            Doing::Answer(bytes) if self.open.remove(&id) => {
                let message = Message::parse(&bytes).unwrap();
                let taken = self.step(from, |machine, now| {
                    machine.push_pull(now, |it| it.handle_response(addr(to), message))
                });
                if let Call::CheckSuspect(suspect) = &call {
                    self.report(from, call, Check::of(suspect, &taken));
                }
            }
            Doing::End(check) if self.open.remove(&id) => self.report(from, call, check),
            Doing::Answer(_) | Doing::End(_) => {}
        }
    }

    fn report(&mut self, asker: u16, call: Call, check: Check) {
        if let Call::CheckSuspect(suspect) = call {
            self.step(asker, |machine, now| machine.checked(now, &suspect, check));
        }
    }
}
