//! The commands of an ensemble's clients.

use crate::recording::{ArgumentType, CommandDefinition};
use crate::systems::{CLIENT, REQUESTS_HEADING, SERVER, WRITE, define_command, faults, registry};

const ZNODES_HEADING: &str = "Znodes";
const LOCKS_HEADING: &str = "Locks";
const MEMBERSHIP_HEADING: &str = "Membership";
const PATH: (&str, ArgumentType) = ("Path", ArgumentType::Path);

const CLIENT_COMMANDS: [CommandDefinition; 23] = [
    WRITE,
    define_command(
        (REQUESTS_HEADING, "read", "Read"),
        &[CLIENT, SERVER],
        "The client reads x at this server.",
    ),
    define_command(
        (REQUESTS_HEADING, "sync-read", "Sync and read"),
        &[CLIENT, SERVER],
        "The client makes this server catch up, and then reads x.",
    ),
    define_command(
        (REQUESTS_HEADING, "linearizable", "Linearizable reads"),
        &[CLIENT],
        "The client asks for linearizable reads for the rest of its session.",
    ),
    define_command(
        (REQUESTS_HEADING, "write-if", "Write if version"),
        &[CLIENT, ("Version", ArgumentType::Number)],
        "The client writes x only if x has this version.",
    ),
    define_command(
        (REQUESTS_HEADING, "connect", "Connect"),
        &[CLIENT, SERVER],
        "The client moves to this server, and keeps its session.",
    ),
    define_command(
        (ZNODES_HEADING, "create", "Create"),
        &[CLIENT, PATH],
        "Creates a persistent znode.",
    ),
    define_command(
        (ZNODES_HEADING, "ephemeral", "Create ephemeral"),
        &[CLIENT, PATH],
        "Creates a znode that ends with the client's session.",
    ),
    define_command(
        (ZNODES_HEADING, "sequential", "Create sequential"),
        &[CLIENT, PATH],
        "Creates a persistent znode, and appends the parent's next number to its name.",
    ),
    define_command(
        (ZNODES_HEADING, "container", "Create container"),
        &[CLIENT, PATH],
        "Creates a znode that the ensemble deletes after its last child.",
    ),
    define_command(
        (ZNODES_HEADING, "ttl", "Create with TTL"),
        &[CLIENT, PATH, ("Milliseconds", ArgumentType::Milliseconds)],
        "Creates a znode that the ensemble deletes if it stays unchanged for this long.",
    ),
    define_command((ZNODES_HEADING, "get", "Get data"), &[CLIENT, PATH], "Reads a znode's data."),
    define_command(
        (ZNODES_HEADING, "set", "Set data"),
        &[CLIENT, PATH, ("Value", ArgumentType::Number)],
        "Replaces a znode's data.",
    ),
    define_command((ZNODES_HEADING, "delete", "Delete"), &[CLIENT, PATH], "Deletes a znode."),
    define_command(
        (ZNODES_HEADING, "list", "List"),
        &[CLIENT, PATH],
        "Lists the children of a znode.",
    ),
    define_command(
        (ZNODES_HEADING, "watch", "Watch"),
        &[CLIENT, PATH],
        "Asks to be told of the next change of a znode.",
    ),
    define_command(
        (ZNODES_HEADING, "login", "Log in"),
        &[CLIENT],
        "The client logs in with a password, as the user of its own name.",
    ),
    define_command(
        (ZNODES_HEADING, "protect", "Protect"),
        &[CLIENT, PATH],
        "Sets an ACL: the client's user may do everything, and anyone may read.",
    ),
    define_command((LOCKS_HEADING, "lock", "Lock"), &[CLIENT], "The client queues for the lock."),
    define_command(
        (LOCKS_HEADING, "unlock", "Unlock"),
        &[CLIENT],
        "The client releases the lock, or leaves its queue.",
    ),
    define_command(
        (MEMBERSHIP_HEADING, "add", "Add voter"),
        &[CLIENT, SERVER],
        "The client reconfigures the ensemble so that this server votes.",
    ),
    define_command(
        (MEMBERSHIP_HEADING, "observer", "Add observer"),
        &[CLIENT, SERVER],
        "The client reconfigures the ensemble so that this server observes.",
    ),
    define_command(
        (MEMBERSHIP_HEADING, "remove", "Remove"),
        &[CLIENT, SERVER],
        "The client reconfigures the ensemble without this server.",
    ),
];

const STORAGE_COMMANDS: [CommandDefinition; 2] = [
    define_command(
        (LOCKS_HEADING, "store", "Write to storage"),
        &[CLIENT],
        "The client writes to the external storage, once it is not paused.",
    ),
    define_command(
        (LOCKS_HEADING, "store-fenced", "Write with token"),
        &[CLIENT],
        "The same with the token of its last lock, which the storage checks.",
    ),
];

pub(super) fn client_commands(has_storage: bool) -> Vec<CommandDefinition> {
    let storage = if has_storage { &STORAGE_COMMANDS[..] } else { &[] };
    faults::with_fault_commands(
        &[&CLIENT_COMMANDS[..], storage, &registry::DISCOVERY_COMMANDS].concat(),
        &[],
    )
}
