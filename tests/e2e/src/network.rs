//! Network namespaces for members, so that they can be partitioned from each other.
//!
//! Each member has a namespace with one link to a router. The router has its own namespace. While
//! one direction between two members is cut, the router silently drops packets in that direction,
//! like a broken cable. The other direction may still work. A link can also be throttled ("narrow"
//! in the code): packets are then queued, and dropped when the queue is full. All this requires
//! root and iproute2.

use anyhow::{Context, Result, bail, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{self, Command};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

/// A network namespace with one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Namespace {
    name: String,
    /// The address at which all members reach this namespace.
    pub address: Ipv4Addr,
}

/// A namespace for each member, and a router between them.
#[derive(Debug)]
pub struct Network {
    router: String,
    /// The namespaces, by the index of the member.
    pub namespaces: Vec<Namespace>,
    /// The directions that are cut, as pairs of sender and receiver.
    cuts: BTreeSet<(usize, usize)>,
    /// The members whose links are throttled: see [`Network::throttle`].
    throttled: BTreeSet<usize>,
}

/// The prefix of all namespace names, used to find and delete the namespaces of a crashed run.
const NAMESPACE_PREFIX: &str = "quorate-e2e-";
/// The directory in which iproute2 keeps a file for each namespace.
const NETNS_DIRECTORY: &str = "/run/netns";
/// The maximum number of members in a network. Each has an address 10.77.n.2.
const MEMBERS_MAX: usize = 200;

impl Namespace {
    /// Moves the calling thread into the namespace permanently.
    ///
    /// # Errors
    /// If the namespace no longer exists.
    pub fn enter(&self) -> Result<()> {
        let path = Path::new(NETNS_DIRECTORY).join(&self.name);
        let file = File::open(&path).with_context(|| path.display().to_string())?;
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))
            .with_context(|| format!("cannot enter {}", self.name))
    }

    /// Runs `work` on a thread in the namespace. Connections and processes that `work` creates stay
    /// in the namespace.
    ///
    /// # Errors
    /// If the namespace no longer exists, or `work` fails.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let inside = || {
            self.enter()?;
            work()
        };
        let joined = thread::scope(|scope| scope.spawn(inside).join());
        joined.map_err(|_| anyhow::anyhow!("a thread in {} panicked", self.name))?
    }
}

impl Network {
    /// Creates namespaces for this many members, all reachable from each other.
    ///
    /// # Errors
    /// If this process may not create namespaces, or `ip` is not installed.
    pub fn new(members: usize) -> Result<Network> {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        ensure!(members <= MEMBERS_MAX, "{members} members are too many");
        remove_orphan_namespaces();
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = |what: &str| format!("{NAMESPACE_PREFIX}{}-{number}-{what}", process::id());
        let network = Network {
            router: name("router"),
            namespaces: (0..members)
                .map(|n| Namespace { name: name(&(n + 1).to_string()), address: address(n, 2) })
                .collect(),
            cuts: BTreeSet::new(),
            throttled: BTreeSet::new(),
        };
        // From here on the destructor cleans up after a failure.
        ip(&["netns", "add", &network.router])?;
        network.enable_forwarding()?;
        (0..members).try_for_each(|n| network.attach_to_router(n))?;
        Ok(network)
    }

    /// Enables IP forwarding between members on the router.
    fn enable_forwarding(&self) -> Result<()> {
        let router = Namespace { name: self.router.clone(), address: address(0, 1) };
        // The file belongs to the namespace of the thread that opens it.
        router.run(|| Ok(fs::write("/proc/sys/net/ipv4/ip_forward", "1")?))
    }

    fn attach_to_router(&self, n: usize) -> Result<()> {
        let (space, router) = (&self.namespaces[n].name, &self.router);
        let (port, gate, inside) = (router_interface(n), address(n, 1), self.namespaces[n].address);
        ip(&["netns", "add", space])?;
        let cable = ["link", "add", "name", &port, "netns", router, "type", "veth"];
        ip(&[&cable[..], &["peer", "name", "eth0", "netns", space]].concat())?;
        ip(&["-n", router, "addr", "add", &format!("{gate}/30"), "dev", &port])?;
        ip(&["-n", router, "link", "set", &port, "up"])?;
        ip(&["-n", space, "addr", "add", &format!("{inside}/30"), "dev", "eth0"])?;
        ip(&["-n", space, "link", "set", "lo", "up"])?;
        ip(&["-n", space, "link", "set", "eth0", "up"])?;
        ip(&["-n", space, "route", "add", "default", "via", &gate.to_string()])
    }

    /// Cuts these directions, given as pairs of sender and receiver, and restores all others.
    ///
    /// # Errors
    /// If the router refuses the rules.
    pub fn set_blocked_pairs(&mut self, cuts: &BTreeSet<(usize, usize)>) -> Result<()> {
        for way in self.cuts.difference(cuts) {
            self.change_block_rule("del", *way)?;
        }
        for way in cuts.difference(&self.cuts) {
            self.change_block_rule("add", *way)?;
        }
        self.cuts.clone_from(cuts);
        Ok(())
    }

    /// Throttles a member's link in both directions. Packets are then queued for up to 200 ms, and
    /// dropped when the queue is full.
    ///
    /// # Errors
    /// If the system has no token bucket filter.
    pub fn throttle(&mut self, n: usize) -> Result<()> {
        if self.throttled.insert(n) {
            for end in self.link_ends(n) {
                tc(
                    "add",
                    &end,
                    &["tbf", "rate", THROTTLED_RATE, "burst", BURST_BYTES, "limit", WAITING_BYTES],
                )?;
            }
        }
        Ok(())
    }

    /// Makes the router drop this percentage of packets at random, permanently.
    ///
    /// # Errors
    /// If the system has no `nft`.
    pub fn set_packet_loss(&self, percent: u8) -> Result<()> {
        let rules = format!(
            "add table ip loss; add chain ip loss random_loss {{ type filter hook forward priority 0; }}; \
             add rule ip loss random_loss numgen random mod 100 < {percent} drop"
        );
        ip(&["netns", "exec", &self.router, "nft", &rules])
    }

    /// The namespace and interface name of each end of a member's link.
    fn link_ends(&self, n: usize) -> [(String, String); 2] {
        [
            (self.router.clone(), router_interface(n)),
            (self.namespaces[n].name.clone(), "eth0".to_owned()),
        ]
    }

    /// Restores all directions and removes all throttling.
    ///
    /// # Errors
    /// As for [`Network::set_blocked_pairs`] and [`Network::throttle`].
    pub fn heal(&mut self) -> Result<()> {
        while let Some(n) = self.throttled.pop_first() {
            self.link_ends(n).iter().try_for_each(|end| tc("del", end, &[]))?;
        }
        self.set_blocked_pairs(&BTreeSet::new())
    }

    fn change_block_rule(&self, verb: &str, (from, to): (usize, usize)) -> Result<()> {
        let to = self.namespaces[to].address.to_string();
        let way = ["iif", &router_interface(from), "to", &to, "blackhole"];
        ip(&[&["-n", &self.router, "rule", verb], &way[..]].concat())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for name in self.namespaces.iter().map(|namespace| &namespace.name).chain([&self.router]) {
            if Path::new(NETNS_DIRECTORY).join(name).exists() {
                let _ = ip(&["netns", "del", name]);
            }
        }
    }
}

/// The rate of a throttled link: 100 KB per second.
const THROTTLED_RATE: &str = "800kbit";
/// The burst size in bytes. It is larger than the largest packet.
const BURST_BYTES: &str = "4000";
/// The queue limit in bytes: 200 ms of traffic.
const WAITING_BYTES: &str = "20000";

/// Changes the queueing discipline for outgoing packets at one end of a link.
fn tc(verb: &str, (space, port): &(String, String), discipline: &[&str]) -> Result<()> {
    let words = ["-n", space, "qdisc", verb, "dev", port, "root"];
    run_iproute2("tc", &[&words[..], discipline].concat())
}

/// The address of the member's or the router's end of a link.
fn address(n: usize, end: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, u8::try_from(n).unwrap_or(u8::MAX), end)
}

/// The interface name of the router's end of a member's link.
fn router_interface(n: usize) -> String {
    format!("m{}", n + 1)
}

fn ip(arguments: &[&str]) -> Result<()> {
    run_iproute2("ip", arguments)
}

/// Runs a tool of iproute2.
fn run_iproute2(name: &str, arguments: &[&str]) -> Result<()> {
    let run = Command::new(name).args(arguments).output();
    let output = run.with_context(|| format!("{name} (iproute2)"))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        bail!("{name} {}: {}", arguments.join(" "), message.trim());
    }
    Ok(())
}

/// Removes namespaces whose owning process has exited, and kills the servers left in them.
fn remove_orphan_namespaces() {
    let Ok(names) = fs::read_dir(NETNS_DIRECTORY) else { return };
    for name in names.filter_map(|entry| entry.ok()?.file_name().into_string().ok()) {
        let owner = name.strip_prefix(NAMESPACE_PREFIX).and_then(|rest| rest.split('-').next());
        let is_gone = owner.is_some_and(|pid| !Path::new("/proc").join(pid).exists());
        if !is_gone {
            continue;
        }
        if let Ok(output) = Command::new("ip").args(["netns", "pids", &name]).output() {
            for pid in String::from_utf8_lossy(&output.stdout).split_whitespace() {
                let _ = Command::new("kill").args(["-KILL", pid]).status();
            }
        }
        let _ = ip(&["netns", "del", &name]);
    }
}
