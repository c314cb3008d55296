// Generated from api.rs and recording.rs by `UPDATE_EXPECT=1 cargo test -p lab`.

/**
 * A request of the page.
 */
export type Request = "catalog" | { "lesson": string } | { "run": Script };

/**
 * The response to a request.
 */
export type Response = { "catalog": Catalog } | { "playback": Playback } | { "error": string };

/**
 * Everything that determines a run. A link holds one script.
 */
export type Script = {
/**
 * The version of the link format.
 */
version: number,
/**
 * One system, or two to compare. Each is an id with optional settings, such as `raft size=5`.
 */
systems: Array<string>,
/**
 * The seed, in decimal digits. It can exceed the range of JavaScript's numbers.
 */
seed: string,
/**
 * The commands in order of time. Each begins with its time, as in `2500000 crash leader`.
 */
commands: Array<string>,
/**
 * When the run ends.
 */
until: number,
/**
 * The hash that the run had when the link was made. If the run now has a different hash, the
 * response has a warning.
 */
check: string | null, };

/**
 * A finished run, which the page can play in any direction without further requests.
 */
export type Playback = {
/**
 * The script that reproduces this run, with its hash.
 */
script: Script,
/**
 * When the systems have started and are ready for commands.
 */
ready: number,
/**
 * One recording for each system of the script.
 */
recordings: Array<Recording>,
/**
 * The captions of a lesson; otherwise empty.
 */
chapters: Array<Chapter>,
/**
 * What the reader should know about the run, for example that it has reached a limit.
 */
warnings: Array<string>, };

/**
 * A part of a lesson.
 */
export type Chapter = {
/**
 * The time of the chapter's first command.
 */
start: number,
/**
 * The time at which everything that the caption says has happened.
 */
end: number,
/**
 * What happens in the chapter.
 */
caption: string,
/**
 * What the page shows below the caption.
 */
remarks: Array<Remark>,
/**
 * The views to show, row by row.
 */
panels: Array<Array<Panel>>,
/**
 * The fields of members and znodes to show.
 */
fields: Array<string>,
/**
 * What the caption points at.
 */
highlights: Array<Highlight>, };

/**
 * A definition of a term, or an aside such as a difference from the protocol's paper.
 */
export type Remark = {
/**
 * The term, or the subject of the aside.
 */
heading: string,
/**
 * One or more sentences.
 */
text: string,
/**
 * Whether the heading is a term that the text defines.
 */
isDefinition: boolean, };

/**
 * A view of a system.
 */
export type Panel = "cluster" | "diagram" | "state" | "logs" | "tree" | "history" | "verdicts" | "counters";

/**
 * Something that is on the screen at the end of a chapter, and that the page emphasizes.
 */
export type Highlight = {
/**
 * The index of the recording.
 */
side: number,
/**
 * The kind of thing, and which one: `message INDEX`, `operation INDEX`, `note INDEX`,
 * `sync INDEX`, `role MEMBER`, `field MEMBER NAME`, `entry MEMBER POSITION TEXT`, `log MEMBER`,
 * `znode PATH FIELD`, `verdict NAME`, `outage`, `outage MEMBER` or `token`.
 */
key: string,
/**
 * Text to add to its label, such as a field of a message.
 */
detail: string,
/**
 * The earliest time that the space-time diagram must include to show it.
 */
since: number, };

/**
 * What the laboratory offers.
 */
export type Catalog = {
/**
 * The version of the link format.
 */
version: number,
/**
 * The sandboxes.
 */
systems: Array<SystemSummary>,
/**
 * The lessons, in the suggested order.
 */
lessons: Array<LessonSummary>,
/**
 * The ids of the lessons for a beginner, in order.
 */
beginnerPath: Array<string>,
/**
 * The maximum end time of a run.
 */
untilMax: number,
/**
 * The largest number of commands in a script.
 */
commandsMax: number, };

/**
 * A sandbox.
 */
export type SystemSummary = {
/**
 * The id in scripts.
 */
id: string,
/**
 * The name of the protocol.
 */
title: string,
/**
 * One sentence about it.
 */
about: string,
/**
 * Systems of one family accept the same commands, so they can be compared.
 */
family: string,
/**
 * Whether it is a teaching model rather than the code that ships.
 */
isModel: boolean,
/**
 * The settings that may follow the id.
 */
settings: Array<SystemSetting>,
/**
 * The commands with which a new sandbox opens.
 */
commands: Array<string>,
/**
 * The initial length of a run in a new sandbox. The page also extends a run by this much.
 */
until: number, };

/**
 * A numeric setting of a system.
 */
export type SystemSetting = {
/**
 * The name in scripts.
 */
name: string,
/**
 * The label in the page.
 */
label: string,
/**
 * The smallest value.
 */
min: number,
/**
 * The largest value.
 */
max: number,
/**
 * The value if the script gives none.
 */
default: number, };

/**
 * A lesson in the index.
 */
export type LessonSummary = {
/**
 * The id in links.
 */
id: string,
/**
 * The heading under which the index lists it.
 */
topic: string,
/**
 * The title.
 */
title: string,
/**
 * One sentence about it.
 */
about: string,
/**
 * Whether it runs a teaching model rather than the code that ships.
 */
isModel: boolean, };

/**
 * A run of one system.
 */
export type Recording = {
/**
 * The name of the protocol.
 */
title: string,
/**
 * Whether a teaching model ran, rather than the code that ships.
 */
isModel: boolean,
/**
 * When the run ended. A violated invariant or a limit ends it early.
 */
end: number,
/**
 * The usual time for a message between two servers and its response; 0 if it is not known.
 */
roundTrip: number,
/**
 * The commands that the system accepts. The replay of a seed accepts none.
 */
controls: Array<CommandDefinition>,
/**
 * The servers, clients and other processes.
 */
members: Array<RecordedProcess>,
/**
 * The distinct states of the members.
 */
states: Array<RecordedMemberState>,
/**
 * The messages, in the order in which they were sent.
 */
messages: Array<RecordedMessage>,
/**
 * The distinct contents of the messages.
 */
contents: Array<MessageContent>,
/**
 * The distinct kinds of the messages.
 */
kinds: Array<MessageType>,
/**
 * Commands, faults, and what the members reported.
 */
notes: Array<TimelineNote>,
/**
 * One entry for each change in the network: its time, and all links that are blocked from then
 * on. A link is a pair of sender and receiver.
 */
blocked: Array<[number, Array<[number, number]>]>,
/**
 * The time and the member of each disk sync.
 */
syncs: Array<[number, number]>,
/**
 * The start and the end of each period in which no write could have succeeded; `null` if the
 * system does not measure that.
 */
outages: Array<[number, number]> | null,
/**
 * The fields that all servers should eventually agree on. The page marks differences in them.
 */
replicatedFields: Array<string>,
/**
 * One entry for each change of the committed znodes or their watches: its time, and the znodes
 * from then on, each after its parent.
 */
znodes: Array<[number, Array<RecordedZnode>]>,
/**
 * The clients' requests.
 */
operations: Array<ClientOperation>,
/**
 * The protocol's invariants.
 */
invariants: Array<PropertyVerdict>,
/**
 * The verdict of each consistency model on the clients' reads and writes; empty if the system
 * has no reads.
 */
consistency: Array<PropertyVerdict>,
/**
 * The same for each session guarantee.
 */
sessionGuarantees: Array<PropertyVerdict>, };

/**
 * A znode.
 */
export type RecordedZnode = {
/**
 * Its path.
 */
path: string,
/**
 * Names and values. All znodes have the same names; a value may be empty.
 */
fields: Array<[string, string]>, };

/**
 * A command that a system accepts. Its text is the verb, followed by one word per argument.
 */
export type CommandDefinition = {
/**
 * The first word.
 */
verb: string,
/**
 * The heading under which the page lists it.
 */
group: string,
/**
 * The label of its button.
 */
label: string,
/**
 * One sentence about its effect.
 */
about: string,
/**
 * The label and the type of each argument.
 */
arguments: Array<[string, ArgumentType]>, };

/**
 * The type of a command's argument. In place of a server's id, a command may say `leader`,
 * `follower` or `down`, which each system resolves when the command runs.
 */
export type ArgumentType = "server" | "servers" | "client" | "member" | "milliseconds" | "number" | "path";

/**
 * A process in the run.
 */
export type RecordedProcess = {
/**
 * A short label, such as `3` or `A`. Commands name the member by it.
 */
id: string,
/**
 * The name in sentences, such as `server 3`.
 */
name: string,
/**
 * Its part in the system.
 */
kind: ProcessKind,
/**
 * The time of each change, with an index into `states`. The first entry may be later than 0.
 */
states: Array<[number, number]>,
/**
 * One pair of times for each timer that the member has set: when it was set, and when it is
 * due. The due time is `null` while the member has no timer.
 */
timers: Array<[number, number | null]>,
/**
 * The start and the end of each period in which it ran, but no write through it could have
 * succeeded.
 */
outages: Array<[number, number]>, };

/**
 * A member's part in the system.
 */
export type ProcessKind = "server" | "client" | "external";

/**
 * The state of a member.
 */
export type RecordedMemberState = {
/**
 * Its role in the protocol's terms, such as `candidate`; or `down`.
 */
role: string,
/**
 * The class of the role, which selects a colour and a symbol.
 */
tone: DisplayedRole,
/**
 * One sentence about the role.
 */
about: string,
/**
 * Whether its process is paused.
 */
isPaused: boolean,
/**
 * Names and values, the most important first.
 */
fields: Array<[string, string]>,
/**
 * The last entries of its log, oldest first.
 */
log: Array<RecordedLogEntry>, };

/**
 * A class of roles.
 */
export type DisplayedRole = "leading" | "normal" | "unsettled" | "done" | "failed" | "down";

/**
 * An entry of a member's log.
 */
export type RecordedLogEntry = {
/**
 * A short label of its place in the order, such as `2:7` for ZAB's epoch and counter.
 */
position: string,
/**
 * Its content, such as `x=3`.
 */
text: string,
/**
 * The progress of the entry on this member.
 */
stage: LogEntryStage,
/**
 * The number of its term, epoch or ballot round, which selects its colour.
 */
term: number | null,
/**
 * Its term or ballot, such as `term 2`; empty if it has none, or if `position` includes it.
 */
termLabel: string, };

/**
 * The progress of a log entry on one member. Each stage includes the ones before it.
 */
export type LogEntryStage = "logged" | "durable" | "committed" | "applied";

/**
 * A message between two members.
 */
export type RecordedMessage = {
/**
 * The sender.
 */
from: number,
/**
 * The receiver.
 */
to: number,
/**
 * When it was sent.
 */
sent: number,
/**
 * When it arrived or was lost; `null` if it is still in flight at the end of the run. If the
 * network drops a message at once, this equals the time at which it was sent.
 */
ended: number | null,
/**
 * Whether it was lost.
 */
isLost: boolean,
/**
 * An index into `contents`.
 */
content: number, };

/**
 * The decoded content of a message.
 */
export type MessageContent = {
/**
 * An index into `kinds`.
 */
kind: number,
/**
 * Names and values, the most important first.
 */
fields: Array<[string, string]>, };

/**
 * A kind of message.
 */
export type MessageType = {
/**
 * The protocol's name for it.
 */
name: string,
/**
 * One sentence about its purpose.
 */
about: string,
/**
 * Whether members send this kind of message even when idle, like a heartbeat.
 */
isRoutine: boolean, };

/**
 * An event that is not a message.
 */
export type TimelineNote = {
/**
 * When it happened.
 */
at: number,
/**
 * The member concerned, if there is one.
 */
member: number | null,
/**
 * Where the note comes from.
 */
kind: NoteKind,
/**
 * What happened.
 */
text: string, };

/**
 * The source of a note.
 */
export type NoteKind = "command" | "refused" | "report" | "violation";

/**
 * A request of a client.
 */
export type ClientOperation = {
/**
 * The member that made the request.
 */
client: number,
/**
 * What it requested, such as `write x=3`.
 */
request: string,
/**
 * When it made the request.
 */
invoked: number,
/**
 * When it got the result; `null` if it still waits at the end of the run.
 */
returned: number | null,
/**
 * The class of the result.
 */
outcome: ClientOutcome,
/**
 * The result, such as `x=3` or an error.
 */
result: string, };

/**
 * What a client knows about the effect of its request.
 */
export type ClientOutcome = "succeeded" | "failed" | "unknown";

/**
 * The result of checking an invariant or a consistency model.
 */
export type PropertyVerdict = {
/**
 * The name of the property.
 */
name: string,
/**
 * One sentence that defines it.
 */
about: string,
/**
 * The first violation; `null` if the property holds to the end of the run.
 */
violation: ViolationEvidence | null, };

/**
 * The proof that a property is violated.
 */
export type ViolationEvidence = {
/**
 * The time of the violation. The property holds until then.
 */
at: number,
/**
 * Why the property does not hold.
 */
text: string,
/**
 * The operations that prove it, as indexes into `operations`.
 */
operations: Array<number>, };
