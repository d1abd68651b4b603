//! The command line of `tinysql-server`, and the file that it names: [`Flags`].

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{CommandFactory, FromArgMatches, Parser};
use client::{Credentials, Password, read_password};
use net::tls::{Tls, TlsFiles};
use settings::ConfigError;
use sql::Options;

/// A MySQL server that keeps its tables in a tinykv cluster. Any number of them can serve the same cluster.
#[derive(Parser)]
#[command(name = "tinysql-server", version, long_version = version::LINE, args_override_self = true)]
#[command(
    after_help = "TINYSQL_ROOT_PASSWORD is the password that root gets from the first SQL server of a cluster."
)]
pub(crate) struct Flags {
    /// Addresses of the schedulers, separated by commas
    #[arg(long, value_name = "ADDRS", default_value = "127.0.0.1:2379")]
    pub(crate) path: String,
    /// Kind of storage; both names mean a tinykv cluster
    #[arg(long = "store", value_name = "KIND", default_value = "tikv", value_parser = ["tikv", "tinykv"], ignore_case = true)]
    _store: String,
    /// Address to listen on
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub(crate) host: IpAddr,
    /// Port for MySQL's clients; 0 takes a free one
    #[arg(long, short = 'P', default_value_t = 4000)]
    pub(crate) port: u16,
    /// Port for /status, /ready and /metrics; 0 takes a free one [default: 10080, if it is free]
    #[arg(long, value_name = "PORT")]
    pub(crate) status: Option<u16>,
    /// The certificate of this server (see `tinykv cert`): with one, clients must use TLS
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Connect to the cluster with TLS, and trust the authorities in this file
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Their revocation lists
    #[arg(long, value_name = "FILE", requires = "tls_ca")]
    pub(crate) tls_crl: Option<PathBuf>,
    /// Clients need a certificate from those authorities
    #[arg(long, requires_all = ["tls_ca", "tls_cert"])]
    pub(crate) tls_auth_clients: bool,
    /// While root has no password, accept it only from the loopback interface
    #[arg(long, value_name = "YES", default_value = "true", action = clap::ArgAction::Set, value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) protected_mode: bool,
    /// The user as which this server logs in to the cluster
    #[arg(long, value_name = "NAME", default_value = proto::DEFAULT_USER)]
    pub(crate) cluster_user: String,
    /// File whose first line is the password of that user
    #[arg(long = "cluster-password-file", value_name = "FILE", value_parser = read_password)]
    pub(crate) cluster_password: Option<Password>,
    /// Maximum number of connections
    #[arg(long, value_name = "N", default_value_t = Options::default().connections_max)]
    pub(crate) max_connections: usize,
    /// Time without a statement after which a connection is closed: the initial `wait_timeout` of sessions
    #[arg(long, value_name = "TIME", default_value = "8h", value_parser = idle_time)]
    pub(crate) idle_timeout: Duration,
    /// Threads that serve connections [default: half of the cores, and all while those are saturated]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<std::num::NonZeroUsize>,
    /// Folder for sorts, groups and transactions that do not fit in memory [default: the system's temporary folder]
    #[arg(long, value_name = "DIR")]
    pub(crate) temp_dir: Option<PathBuf>,
    /// Total size of those temporary files
    #[arg(long, value_name = "SIZE", default_value = "16GiB", value_parser = size)]
    pub(crate) temp_space: usize,
    /// Memory of one statement for sorts, groups, joins and the rows that it changes
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = size)]
    pub(crate) query_memory: usize,
    /// Memory of one transaction for its writes, locks and serializable reads
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = size)]
    pub(crate) txn_memory: usize,
    /// Memory of all statements and transactions together. As it fills, they spill earlier [default: four times the greater of
    /// those two limits, and at least 1GiB]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(crate) server_memory: Option<usize>,
    /// Memory for copies of the rows that are read often; 0 turns them off. They are never stale
    #[arg(long, value_name = "SIZE", default_value = "128MiB", value_parser = size)]
    pub(crate) row_cache: usize,
    /// Statements that take at least this long are logged
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = humantime::parse_duration)]
    pub(crate) slow_time: Duration,
    /// Time that open transactions get to end after SIGTERM or ctrl-c
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    pub(crate) grace: Duration,
    /// Log level: error, warn, info or debug
    #[arg(long, value_name = "FILTER", default_value = "info")]
    pub(crate) log_level: String,
    /// File for the log, which is rotated [default: standard error]
    #[arg(long, value_name = "FILE")]
    pub(crate) log_file: Option<String>,
    /// A TOML file whose keys are the names of the flags
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print the resulting configuration as a file with comments, and exit
    #[arg(long)]
    print_config: bool,
}

/// The action that a command line requests.
pub(crate) enum Request {
    Run(Box<Flags>),
    Print(String),
}

impl Flags {
    /// Parses a command line, the program's name first, and the file that it names.
    pub(crate) fn request(mut args: Vec<OsString>) -> Result<Request, ConfigError> {
        let (command, wrong) = (Flags::command(), |error| ConfigError::Flags(Box::new(error)));
        // A flag may require another one that is in the file.
        let lenient =
            command.clone().ignore_errors(true).try_get_matches_from(&args).map_err(wrong)?;
        if let Some(file) = lenient.get_one::<PathBuf>("config") {
            let mut flags = Vec::new();
            for setting in settings::read(file, |_| false)? {
                flags.extend(setting.to_flag(&command)?.map(OsString::from));
            }
            args.splice(1..1, flags);
        }
        let matches = command.clone().try_get_matches_from(args).map_err(wrong)?;
        let flags = Flags::from_arg_matches(&matches).map_err(wrong)?;
        Ok(match flags.print_config {
            true => Request::Print(settings::print(&command, &matches)),
            false => Request::Run(Box::new(flags)),
        })
    }

    /// Reads the files of TLS; `None` if none is named.
    pub(crate) fn tls(&self) -> Result<Option<Tls>> {
        let files = TlsFiles {
            certificate: self.tls_cert.clone(),
            key: self.tls_key.clone(),
            authority: self.tls_ca.clone(),
            revocations: self.tls_crl.clone(),
        };
        Ok((files != TlsFiles::default()).then(|| Tls::open(files)).transpose()?)
    }

    /// Returns the options with which it connects to the cluster.
    pub(crate) fn client(&self, tls: Option<Tls>) -> client::Options {
        let log_in = |password| Credentials { user: self.cluster_user.clone(), password };
        client::Options {
            tls: tls.filter(|_| self.tls_ca.is_some()),
            credentials: self.cluster_password.clone().map(log_in),
            // A request is retried until its deadline, which outlasts an election.
            retries: u32::MAX,
            ..client::Options::default()
        }
    }
}

fn size(text: &str) -> Result<usize> {
    Ok(parse_size::parse_size(text)?.try_into()?)
}

fn idle_time(text: &str) -> Result<Duration> {
    let time = humantime::parse_duration(text)?;
    ensure!((1..=365 * 86_400).contains(&time.as_secs()), "it must be between 1s and 365d");
    Ok(time)
}
