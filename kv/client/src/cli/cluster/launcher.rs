//! Command lines of the members: their programs, folders and ports.

use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use tokio::net::TcpSocket;

use super::folder;
use super::member::Member;

/// Flags of `cluster start` for the members.
#[derive(clap::Args)]
pub(super) struct Launcher {
    /// The first port; each store takes four from there on, and then the scheduler. 0 takes ports that are free
    #[arg(long, default_value_t = 0, value_name = "PORT")]
    port: u16,
    /// The program of stores; otherwise the one beside this program, or in PATH
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
    /// More flags for each store, as in: -- --sync never
    #[arg(last = true, value_name = "FLAGS")]
    flags: Vec<String>,
    /// Number of members that have their ports.
    #[arg(skip)]
    members: usize,
    /// Sockets that are bound to the ports of the members and never listen. The system gives such a port to nobody
    /// who asks for a free one, also while its member is down, and lets the member listen there.
    #[arg(skip)]
    bound: Vec<TcpSocket>,
}

/// Ports of a member.
#[derive(Clone, Copy)]
pub(super) struct Ports {
    /// For the other stores.
    pub(super) peer: u16,
    pub(super) native: u16,
    resp: u16,
    status: u16,
}

impl Launcher {
    /// Returns the command line of the scheduler, without its own flags.
    pub(super) fn scheduler(&self, path: &Path, ports: Ports) -> anyhow::Result<Command> {
        self.command(path, Member::Scheduler, ports)
    }

    /// Returns the command line of a store. `cluster` has the flags by which it finds the others.
    pub(super) fn store(
        &self,
        path: &Path,
        id: u64,
        ports: Ports,
        cluster: &[String],
    ) -> anyhow::Result<Command> {
        let mut command = self.command(path, Member::Store(id), ports)?;
        command
            .arg(format!("--resp-addr=127.0.0.1:{}", ports.resp))
            .arg(format!("--peer-addr=127.0.0.1:{}", ports.peer))
            .args(cluster)
            .args(&self.flags);
        Ok(command)
    }

    fn command(&self, path: &Path, member: Member, ports: Ports) -> anyhow::Result<Command> {
        let folder = folder::of_member(path, member);
        std::fs::create_dir_all(&folder)
            .with_context(|| format!("cannot make {}", folder.display()))?;
        let mut command = Command::new(self.program(member)?);
        command
            .arg(format!("--path={}", folder.join("data").display()))
            .arg(format!("--log-file={}", folder.join("log").display()))
            .arg(format!("--addr=127.0.0.1:{}", ports.native))
            .arg(format!("--status-addr=127.0.0.1:{}", ports.status));
        Ok(command)
    }

    /// Returns the program of a member: beside this one, or in PATH.
    fn program(&self, member: Member) -> anyhow::Result<PathBuf> {
        let name = match (member, &self.server) {
            (Member::Scheduler, _) => "tinyscheduler-server",
            (Member::Store(_), None) => "tinykv-server",
            (Member::Store(_), Some(server)) => return Ok(server.clone()),
        };
        let beside = std::env::current_exe()?.with_file_name(name);
        Ok(if beside.exists() { beside } else { PathBuf::from(name) })
    }

    /// Returns the ports of `count` new members.
    pub(super) fn ports(&mut self, count: usize) -> anyhow::Result<Vec<Ports>> {
        let ports: Vec<u16> = match self.port {
            0 => self.free_ports(4 * count).context("there are no free ports")?,
            first => (first..=u16::MAX).skip(4 * self.members).take(4 * count).collect(),
        };
        ensure!(
            ports.len() == 4 * count,
            "there are not that many ports from {} on: take a lower --port",
            self.port
        );
        self.members += count;
        let ports = ports.as_chunks().0.iter();
        Ok(ports
            .map(|&[peer, native, resp, status]| Ports { peer, native, resp, status })
            .collect())
    }

    /// Finds free ports and reserves them.
    fn free_ports(&mut self, count: usize) -> io::Result<Vec<u16>> {
        let mut ports = Vec::new();
        for _ in 0..count {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
            ports.push(socket.local_addr()?.port());
            self.bound.push(socket);
        }
        Ok(ports)
    }
}
