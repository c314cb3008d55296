//! Simulates whole agents of the service registry, including membership, the catalogue, checks,
//! sessions and restarts from disk. The agents run on the hosts and the network of the
//! [`gossip`](crate::gossip) simulator, and clients reach them through Consul's API.
//!
//! A run injects faults for a minute, and then all agents must converge. After that, a second agent
//! starts under a name that is in use, and an operator prunes a failed agent. Last, two other
//! datacenters with ACLs go through faults and changes of their configuration, and a
//! fourth through changes of the tokens in its ensemble. One of its agents gets them from the others,
//! as from servers. In a fifth, agents keep their sessions while their servers fail. In several
//! more, [servers come and go](simulate_servers).
//!
//! | invariant | meaning |
//! |---|---|
//! | `guard` | no agent offers an instance whose own check it knows to be critical |
//! | `dead` | an agent without the guard that reaches its cluster offers no instance on a dead host |
//! | `restart` | a TTL check keeps its acknowledged status across a restart from disk |
//! | `session.early` | a session ends only for a reason for which Consul would end it |
//! | `session.late` | a session ends within the time that the manual states |
//! | `convergence` | all agents list each running host with its address and its true health |
//! | `external` | an external service exists everywhere until it is deregistered, and then nowhere |
//! | `index.grows` | an index never decreases, and increases whenever the response changes |
//! | `index.wait`, `index.wakes` | a query with the current index blocks, and a change wakes it |
//! | `name` | the second agent with a name is refused, both report it, and no address changes |
//! | `prune` | a pruned agent disappears everywhere, also for an agent that was down |
//! | `access.read`, `access.forward` | no response has more than the caller's token may read |
//! | `access.default` | all agents come to deny by default if one does |
//! | `access.off` | ACLs can be turned off again |
//! | `token.read`, `token.status` | a response has no more than a stored token may read, by a state of the ACLs that the agent has learned; expiry and the down policy hold; an unknown token gets 403 only from an agent that reaches the ensemble |
//! | `token.write`, `token.convergence` | valid changes are accepted, and reach every agent |
//! | `forward.secret` | a server sends no token's secret to an agent |
//! | `forward.early`, `forward.late` | an agent that forwards counts as connected while it runs, whichever servers fail, and not for long after it stops |
//! | `servers.founding` | only one ensemble is founded, by the expected number of servers |
//! | `servers.aside` | no server sets aside the only copy of the data, or a disk whose vote counts |
//! | `servers.removal` | only an operator removes a voter, or the leader if the voter is out of sync, the expected number of others are in sync, and the settings permit it |
//! | `servers.convergence` | every server comes to vote under its name, and no dead one remains that may be removed |
//! | `catalog.none` | a response omits no service that the token may read, also on an agent that has lost its data |
//! | `catalog.founding` | the agents of a new cluster come to answer queries |
//!
//! The ensemble is modelled as a map of sessions that every agent can always reach. The first host
//! never crashes. Its agent is one of the reapers, which end the sessions of other agents.

mod acl_run;
mod blocking_queries;
mod clients;
mod forwarding_run;
mod process;
mod run;
mod servers;
mod sessions;
mod token_model;
mod token_run;

pub use process::{AgentProcess, TRACED_SERVICE, send_http_request, write_service_note};
pub use run::{Coverage, SeedReport, simulate};
pub use servers::simulate_servers;
