//! `quorate ring join`: a group member that prints the messages it receives and sends the lines of
//! stdin.

use anyhow::{Context, Result, bail};
use clap::Args;
use quorate_group::{End, Event, Group, Guarantee, Keyring, NodeId, Options, Reach};
use std::io::{self, BufRead, Write};
use std::net::{SocketAddr, SocketAddrV4, ToSocketAddrs};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

/// Join a group: print its messages and membership changes, and send each line of stdin as a
/// message.
#[derive(Debug, Args)]
#[command(after_help = "\
Each line is one event. `2: text` is a message from member 2. `= 1 2 3` lists the members of a new
ring, and `- 1 2` the members of the previous ring that continue together; members that left may
have missed the messages between these two lines.

The command leaves the group once stdin has ended and the other members have its messages.")]
pub(crate) struct Join {
    /// The ID of this member
    #[arg(long, value_name = "ID")]
    me: u64,
    /// A member and the UDP address on which it listens; repeat for every member, including this
    /// one
    #[arg(long = "member", value_name = "ID=HOST:PORT", required = true, value_parser = member)]
    members: Vec<(u64, SocketAddr)>,
    /// Listen on this address instead of the one given for this member in --member
    #[arg(long, value_name = "ADDRESS:PORT")]
    bind: Option<SocketAddr>,
    /// The name of the group; groups with different names ignore each other's traffic
    #[arg(long, value_name = "NAME", default_value = "")]
    group: String,
    /// Encrypt traffic with the keys in this file, one per line, as printed by `quorate agent
    /// keygen`
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Directory for state that must survive a crash, and for the socket that `quorate ring status`
    /// queries
    #[arg(long, value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Safe delivery: print a message only after all members have received it
    #[arg(long)]
    safe: bool,
    /// Do not read stdin, and stay in the group until terminated by a signal
    #[arg(long)]
    listen: bool,
    /// Send one datagram to this multicast address to reach all members
    #[arg(long, value_name = "ADDRESS:PORT", conflicts_with = "broadcast")]
    multicast: Option<SocketAddr>,
    /// The network interface for multicast, such as eth0
    #[arg(long, value_name = "NAME", requires = "multicast")]
    interface: Option<String>,
    /// Send one datagram to this broadcast address to reach all members
    #[arg(long, value_name = "ADDRESS:PORT")]
    broadcast: Option<SocketAddrV4>,
    /// Token timeout: the ring is considered broken after this many milliseconds without the token
    #[arg(long, value_name = "MS", default_value_t = 400)]
    token: u64,
}

fn member(text: &str) -> Result<(u64, SocketAddr)> {
    let (id, address) = text.split_once('=').context("expected a member as ID=HOST:PORT")?;
    let id = id.parse().context("the ID must be a number")?;
    let mut found = address.to_socket_addrs()?;
    Ok((id, found.next().context("the host has no address")?))
}

impl Join {
    fn options(&self) -> Result<Options> {
        let members = self.members.iter().map(|(id, address)| (NodeId(*id), *address));
        let mut options = Options::new(NodeId(self.me), members);
        if options.members.len() < self.members.len() {
            bail!("two members have the same ID");
        }
        options.bind = self.bind;
        options.group.clone_from(&self.group);
        options.folder.clone_from(&self.folder);
        options.token = Duration::from_millis(self.token);
        if let Some(file) = &self.keys {
            let keys = Keyring::read_file(file);
            options.keys = keys.with_context(|| file.display().to_string())?;
        }
        if let Some(group) = self.multicast {
            options.reach =
                Reach::Multicast { group, interface: self.interface.clone(), hops: HOPS };
        }
        if let Some(address) = self.broadcast {
            options.reach = Reach::Broadcast(address);
        }
        Ok(options)
    }

    pub(crate) fn run(&self) -> Result<()> {
        let guarantee = if self.safe { Guarantee::Safe } else { Guarantee::Agreed };
        let input = (!self.listen).then(|| io::BufReader::new(io::stdin()));
        talk(self.options()?, guarantee, input, &mut io::stdout().lock())
    }
}

/// Sends the lines of `input`, and prints the events received, until the member has left.
fn talk(
    options: Options,
    guarantee: Guarantee,
    input: Option<impl BufRead + Send + 'static>,
    output: &mut impl Write,
) -> Result<()> {
    let (group, mut events) = Group::join(options)?;
    if let Some(warning) = group.status().warning {
        eprintln!("quorate: {warning}");
    }
    let reader = group.clone();
    let _reads = input.map(|input| {
        thread::spawn(move || {
            for line in input.split(b'\n').map_while(Result::ok) {
                if let Err(error) = reader.send(line, guarantee) {
                    eprintln!("quorate: {error}");
                }
            }
            let _ = reader.leave(); // the outcome is reported below
        })
    });
    for event in &mut events {
        match event {
            Event::Message { from, message } => {
                write!(output, "{}: ", from.0)?;
                output.write_all(&message)?;
                writeln!(output)?;
            }
            Event::Transitional { members } => writeln!(output, "-{}", list(&members))?,
            Event::Regular { members, .. } => writeln!(output, "={}", list(&members))?,
        }
        output.flush()?;
    }
    match events.end() {
        None | Some(End::Left) => Ok(()),
        Some(end) => Err(end.into()),
    }
}

fn list(members: &[NodeId]) -> String {
    members.iter().map(|member| format!(" {}", member.0)).collect()
}

/// The multicast TTL. With 1, datagrams cross no router and stay in the local network.
const HOPS: u32 = 1;

#[cfg(test)]
mod tests {
    use super::{member, talk};
    use quorate_group::{Guarantee, NodeId, Options};
    use std::io::{BufReader, Cursor};
    use std::thread;
    use std::time::Duration;

    #[test]
    fn two_shells_talk() {
        let members =
            [1, 2].map(|_| std::net::SocketAddr::from(([127, 0, 0, 1], test_env::free_port())));
        let shells = [1, 2].map(|id| {
            let members = [1, 2].map(NodeId).into_iter().zip(members);
            // Each member waits this long for the other.
            let token = Duration::from_secs(4);
            let options = Options { token, ..Options::new(NodeId(id), members) };
            thread::spawn(move || {
                let input = BufReader::new(Cursor::new(format!("hello from {id}\nbye")));
                let mut output = Vec::new();
                talk(options, Guarantee::Safe, Some(input), &mut output).unwrap();
                String::from_utf8(output).unwrap()
            })
        });
        for text in shells.map(|shell| shell.join().unwrap()) {
            assert!(text.starts_with("= 1 2\n"), "{text}");
            assert!(text.contains("1: hello from 1\n1: bye\n"), "{text}");
        }
    }

    #[test]
    fn a_member_is_a_number_and_an_address() {
        assert_eq!(member("7=127.0.0.1:80").unwrap(), (7, ([127, 0, 0, 1], 80).into()));
        for text in ["127.0.0.1:80", "x=127.0.0.1:80", "1=127.0.0.1"] {
            assert!(member(text).is_err(), "{text}");
        }
    }
}
