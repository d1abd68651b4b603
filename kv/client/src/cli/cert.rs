//! `tinykv cert`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use net::tls::{Authority, Certificate, Role, Subject};
use serde_json::json;

use crate::cli::output::Output;

/// Makes a certificate authority, and issues and revokes certificates for TLS
///
/// Servers take up new files within a second, without a restart.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv cert init
  tinykv cert issue store store1 --id 1 --host store1.example.com
  tinykv cert issue client alice
  tinykv cert revoke certs/alice.pem")]
pub(crate) struct Cert {
    /// The folder of the authority
    #[arg(long, value_name = "DIR", default_value = "certs", global = true)]
    dir: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Makes the authority of a cluster: ca.pem and crl.pem for everybody, ca.key for nobody
    Init,
    /// Makes a key NAME.key and its certificate NAME.pem; with a name in use, it rotates the key
    Issue(Issue),
    /// Adds a certificate to crl.pem; the folder `issued` has those that were replaced
    Revoke {
        /// The certificate
        file: PathBuf,
    },
    /// Prints what a certificate states, without verifying it
    Show {
        /// The certificate
        file: PathBuf,
    },
}

#[derive(clap::Args)]
struct Issue {
    /// store, scheduler, sql, client, or node (of another protocol on the message library)
    role: Role,
    /// The name of its owner and of its files
    name: String,
    /// The only number under which a member may speak; leave it out for a new store of a scheduler
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: Option<u64>,
    /// DNS names and IP addresses where a server is reached [default: localhost,127.0.0.1,::1]
    #[arg(long, value_delimiter = ',')]
    host: Vec<String>,
    /// How long it is valid
    #[arg(long, value_name = "TIME", default_value = "365d", value_parser = super::duration)]
    valid: Duration,
}

impl Cert {
    pub(crate) fn run(self, mut out: Output) -> anyhow::Result<ExitCode> {
        let open = || {
            Authority::open(&self.dir)
                .context("cannot open the authority, which `tinykv cert init` makes")
        };
        match self.command {
            Command::Init => {
                let files = Authority::create(&self.dir)?.trust();
                written(&mut out, &[("ca", files.authority), ("crl", files.revocations)])?;
            }
            Command::Issue(issue) => {
                let files = open()?.issue(&issue.subject()?)?;
                written(&mut out, &[("cert", files.certificate), ("key", files.key)])?;
            }
            Command::Revoke { file } => {
                let authority = open()?;
                authority.revoke(&Certificate::read(&file)?)?;
                written(&mut out, &[("crl", authority.trust().revocations)])?;
            }
            Command::Show { file } => show(&mut out, &file)?,
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Issue {
    fn subject(self) -> anyhow::Result<Subject> {
        let local = Subject::local(self.role, &self.name);
        let expires = SystemTime::now().checked_add(self.valid).context("--valid is too long")?;
        let hosts = if self.host.is_empty() { local.hosts } else { self.host };
        Ok(Subject { id: self.id, hosts, expires, ..local })
    }
}

/// Prints the files that were written, each with the flag that takes it.
fn written(out: &mut Output, files: &[(&str, Option<PathBuf>)]) -> std::io::Result<()> {
    let mut files =
        files.iter().filter_map(|(kind, path)| Some((*kind, path.as_ref()?.display().to_string())));
    match out.json {
        true => out.json(&files.collect()),
        false => {
            files.try_for_each(|(kind, path)| out.line(&format!("wrote {path} (--tls-{kind})")))
        }
    }
}

fn show(out: &mut Output, file: &Path) -> anyhow::Result<()> {
    let Certificate { subject, issuer, serial, role, id, hosts, expires, .. } =
        Certificate::read(file)?;
    let (serial, role) = (hex::encode(serial), role.map(Role::name));
    let expires = humantime::format_rfc3339_seconds(expires).to_string();
    if out.json {
        return Ok(out.json(&json!({
            "subject": subject, "role": role, "id": id, "hosts": hosts,
            "expires": expires, "issuer": issuer, "serial": serial,
        }))?);
    }
    for (field, value) in [
        ("subject", subject),
        ("role", role.unwrap_or("none").to_owned()),
        ("id", id.map_or("any".to_owned(), |id| id.to_string())),
        ("hosts", if hosts.is_empty() { "none".to_owned() } else { hosts.join(", ") }),
        ("expires", expires),
        ("issuer", issuer),
        ("serial", serial),
    ] {
        out.line(&format!("{field:8} {value}"))?;
    }
    Ok(())
}
