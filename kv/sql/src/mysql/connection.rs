//! The commands of one connection: [`serve`].

use std::mem::take;

use super::login;
use super::packet::{Packets, Transport};
use super::request::{self, Command};
use super::response::{self, Status};
use super::results::{ResultWriter, RowEncoder, send_columns};
use super::statements::{Bound, Statements};
use super::wire::capability;
use crate::catalog::quote_name;
use crate::error::{Error, Kind, Result, bail, error};
use crate::fiber;
use crate::output::Output;
use crate::result::{Done, ResultColumn};
use crate::session::Session;
use crate::syntax::ast::Origin;
use crate::syntax::{Parsed, Script};
use crate::value::{PACKET_BYTES_MAX, Type, Value};

/// The state of a connection without its transport. Any thread may serve it.
pub(crate) struct Client {
    session: Session,
    capabilities: u32,
    statements: Statements,
    /// The unanswered command of a paused client; `None` before the login.
    next: Option<Received>,
}

/// A command, with the number of the first packet of its answer.
struct Received {
    payload: Vec<u8>,
    sequence: u8,
}

struct Connection<'a> {
    packets: Packets<'a>,
    session: Session,
    capabilities: u32,
    statements: Statements,
}

/// Speaks to a client until it leaves, breaks the protocol, or the server stops.
pub fn serve(transport: &mut dyn Transport, session: Session) {
    Client::new(session).serve(transport, &mut || false);
}

/// Tells a client why it is not served.
pub(crate) fn refuse(transport: &mut dyn Transport, error: &Error) -> Result<()> {
    // Before the greeting, an error has no SQLSTATE.
    let (mut packets, mut payload) = (Packets::new(transport), response::error(error));
    payload.drain(3..9);
    packets.send(&payload)?;
    packets.flush()
}

impl Client {
    pub(crate) fn new(session: Session) -> Client {
        Client { session, capabilities: 0, statements: Statements::default(), next: None }
    }

    /// The same as [`serve`], but it pauses before a command if `pauses` returns true. It then returns the client, which must
    /// be served over the same transport again.
    pub(crate) fn serve(
        self,
        transport: &mut dyn Transport,
        pauses: &mut dyn FnMut() -> bool,
    ) -> Option<Client> {
        let Client { session, capabilities, statements, next } = self;
        let mut connection =
            Connection { packets: Packets::new(transport), session, capabilities, statements };
        let next = connection.run(next, pauses).unwrap_or_else(|error| {
            connection.close(&error);
            None
        })?;
        let Connection { session, capabilities, statements, .. } = connection;
        Some(Client { session, capabilities, statements, next: Some(next) })
    }
}

impl Connection<'_> {
    /// Answers commands, beginning with `first`, or with the login if that is `None`. After a pause, returns the unanswered command.
    fn run(
        &mut self,
        first: Option<Received>,
        pauses: &mut dyn FnMut() -> bool,
    ) -> Result<Option<Received>> {
        match first {
            Some(Received { payload, sequence }) => {
                self.packets.sequence = sequence;
                self.answer(&payload)?;
            }
            None => {
                self.capabilities = login::greet(&mut self.packets, &mut self.session)?;
                self.ok()?;
            }
        }
        while self.session.is_in_transaction() || self.session.instance.stopping.check().is_ok() {
            let settings = self.session.settings();
            self.packets.transport.set_timeouts(settings.idle_timeout, settings.write_timeout);
            fiber::begin_statement();
            let payload = self.packets.receive(PACKET_BYTES_MAX)?;
            if pauses() {
                return Ok(Some(Received { payload, sequence: self.packets.sequence }));
            }
            self.answer(&payload)?;
        }
        self.packets.flush().map(|()| None)
    }

    /// Answers a command. Fails only if the connection has to end.
    fn answer(&mut self, payload: &[u8]) -> Result<()> {
        let ends =
            |kind| matches!(kind, Kind::Disconnected | Kind::AccessDenied | Kind::PacketTooLarge);
        match request::command(payload).and_then(|it| self.command(it)) {
            Err(error) if !ends(error.kind) => self.fail(&error),
            result => result,
        }
    }

    /// Logs a fatal error and sends it to the client. Does nothing after a disconnect.
    fn close(&mut self, error: &Error) {
        if error.kind != Kind::Disconnected {
            log::info!("closing a connection"; "connection" => self.session.process.id, "reason" => &error.message);
            // The client may be gone.
            let _ = self.fail(error).and_then(|()| self.packets.flush());
        }
    }

    fn command(&mut self, command: Command<'_>) -> Result<()> {
        match command {
            Command::Quit => bail!(Disconnected, "The client has left"),
            Command::Query(text) => self.query(text),
            Command::Prepare(text) => self.prepare(text),
            Command::Execute { statement, parameters } => {
                let Bound { parsed, database, values } =
                    self.statements.bind(statement, parameters)?;
                let execute = |session: &mut Session, output: &mut dyn Output| {
                    session
                        .execute_prepared(&parsed, database.as_deref(), &values, output)
                        .map(Some)
                };
                self.respond(response::binary_row, false, execute).map(drop)
            }
            Command::LongData { statement, parameter, data } => {
                self.statements.append(statement, parameter, data)
            }
            Command::Close(statement) => {
                self.statements.close(statement);
                Ok(())
            }
            Command::ResetStatement(statement) => {
                self.statements.reset(statement).and_then(|()| self.ok())
            }
            Command::Ping => self.ok(),
            Command::UseDatabase(name) => self.session.use_database(&name).and_then(|()| self.ok()),
            Command::Kill(id) => self.session.kill(id.into(), false).and_then(|()| self.ok()),
            Command::ResetConnection => {
                self.reset();
                self.ok()
            }
            Command::ChangeUser(credentials) => {
                self.reset();
                login::authenticate(&mut self.packets, &mut self.session, credentials, None)?;
                self.ok()
            }
            Command::AllowMultiStatements(is_allowed) => {
                self.capabilities &= !capability::MULTI_STATEMENTS;
                self.capabilities |= if is_allowed { capability::MULTI_STATEMENTS } else { 0 };
                self.packets.send(&response::eof(self.status()))
            }
            Command::ListFields(table) => {
                let query =
                    Script::new(format!("SELECT * FROM {}", quote_name(&table)).as_bytes())?
                        .only()?;
                for column in self.session.prepare(&query)? {
                    let column = response::column(&column, self.session.settings().results_charset);
                    self.packets.send(&[column, vec![response::NULL]].concat())?;
                }
                self.packets.send(&response::eof(self.status()))
            }
            Command::Statistics => {
                let figures =
                    self.session.instance.status().map(|(name, value)| format!("{name}: {value}"));
                self.packets.send(figures.join("  ").as_bytes())
            }
        }
    }

    fn query(&mut self, text: &[u8]) -> Result<()> {
        let by_template = |session: &mut Session, output: &mut dyn Output| {
            session.execute_by_template(text, output).transpose()
        };
        if self.respond(response::text_row, false, by_template)? {
            return Ok(());
        }
        let mut script = Script::in_dialect(text, self.session.settings().dialect)?;
        if self.capabilities & capability::MULTI_STATEMENTS == 0 {
            return self.execute_text(&script.only()?, false);
        }
        loop {
            let parsed = script.next_in(self.session.settings().dialect)?;
            self.execute_text(&parsed, !script.is_finished())?;
            if script.is_finished() {
                return Ok(());
            }
        }
    }

    fn execute_text(&mut self, parsed: &Parsed, has_more_results: bool) -> Result<()> {
        let file = parsed.local_file().map(|name| self.receive_file(name)).transpose()?;
        self.respond(response::text_row, has_more_results, |session, output| {
            session.execute_as(parsed, &parsed.summary, file.as_slice(), output).map(Some)
        })
        .map(drop)
    }

    /// Fetches the file of `LOAD DATA LOCAL` from the client. It is kept whole, since the statement may be repeated.
    fn receive_file(&mut self, name: &str) -> Result<Value> {
        if self.capabilities & capability::LOCAL_FILES == 0 {
            bail!(LocalFilesDisabled, "Loading local data is disabled; enable it in the client");
        }
        self.packets.send(&[&[response::NULL], name.as_bytes()].concat())?;
        let (mut file, limit) = (Some(Vec::new()), self.session.instance.options.query_bytes_max);
        loop {
            let settings = self.session.settings();
            self.packets.transport.set_timeouts(settings.read_timeout, settings.write_timeout);
            let part = self.packets.receive(PACKET_BYTES_MAX)?;
            if part.is_empty() {
                let too_large = || {
                    error!(
                        OutOfMemory,
                        "The file has more than {limit} bytes; split it, or raise --query-memory"
                    )
                };
                return file.map(Value::from).ok_or_else(too_large);
            }
            // The client reads no answer before it has sent everything.
            file.take_if(|it| it.len() + part.len() > limit);
            file.iter_mut().for_each(|it| it.extend_from_slice(&part));
        }
    }

    /// Sends the result of a statement. Returns `false` if `execute` has declined it.
    fn respond(
        &mut self,
        encode: RowEncoder,
        has_more_results: bool,
        execute: impl FnOnce(&mut Session, &mut dyn Output) -> Result<Option<Done>>,
    ) -> Result<bool> {
        let status = Status { has_more_results, warnings: 0, ..self.status() };
        let charset = self.session.settings().results_charset;
        let mut writer = ResultWriter::new(&mut self.packets, status, charset, encode);
        let Some(mut done) = execute(&mut self.session, &mut writer)? else { return Ok(false) };
        if self.capabilities & capability::FOUND_ROWS != 0 {
            done.affected_rows += take(&mut done.unchanged_rows);
        }
        let (has_rows, status) = (writer.has_begun(), Status { has_more_results, ..self.status() });
        match has_rows {
            true => self.packets.send(&response::eof(status))?,
            false => self.packets.send(&response::ok(&done, status))?,
        }
        Ok(true)
    }

    fn prepare(&mut self, text: &[u8]) -> Result<()> {
        self.statements.check_room(text.len())?;
        let dialect = self.session.settings().dialect;
        let parsed = self.session.instance.texts.parse(text.to_vec(), dialect, Origin::Client)?;
        let columns = self.session.describe(&parsed)?;
        let count = |count: usize| {
            u16::try_from(count).map_err(|_| error!(TooComplex, "Too many placeholders or columns"))
        };
        let parameters = parsed.parameters;
        let (column_count, parameter_count) = (count(columns.len())?, count(parameters)?);
        let id = self.statements.add(parsed, self.session.database(), text.len());
        self.packets.send(&response::prepared(id, column_count, parameter_count))?;
        let (parameter, status) = (
            ResultColumn { name: "?".to_owned(), ty: Type::TEXT, ..ResultColumn::default() },
            self.status(),
        );
        let charset = self.session.settings().results_charset;
        send_columns(&mut self.packets, &vec![parameter; parameters], status, charset)?;
        send_columns(&mut self.packets, &columns, status, charset)
    }

    fn reset(&mut self) {
        self.session.reset();
        self.statements.clear();
    }

    fn status(&self) -> Status {
        Status {
            is_in_transaction: self.session.is_in_transaction(),
            is_autocommit: self.session.settings().is_autocommit,
            has_more_results: false,
            warnings: self.session.warnings.len().try_into().unwrap_or(u16::MAX),
        }
    }

    fn ok(&mut self) -> Result<()> {
        self.packets.send(&response::ok(&Done::default(), Status { warnings: 0, ..self.status() }))
    }

    fn fail(&mut self, error: &Error) -> Result<()> {
        self.session.instance.metrics.count_error(error);
        self.session.note_failure(error);
        self.packets.send(&response::error(error))
    }
}
