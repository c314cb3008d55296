// Generated from src/api by `UPDATE_EXPECT=1 cargo test -p web-console`.

/** The arguments and the result of each call. */
export type Calls = {
  about: [EmptyPayload, ConsoleInfo];
  logIn: [LoginRequest, LoginResponse];
  logOut: [EmptyPayload, EmptyPayload];
  ensemble: [EmptyPayload, Overview];
  stat: [ZnodePathRequest, Stat];
  node: [ZnodePathRequest, Znode];
  children: [ListChildren, ChildrenPage];
  count: [ZnodePathRequest, SubtreeSize];
  largest: [ZnodePathRequest, LargestSubtrees];
  search: [SearchRequest, SearchResults];
  export: [ZnodePathRequest, ExportedSubtree];
  planImport: [ImportRequest, ImportPreview];
  import: [ImportRequest, ImportSummary];
  copy: [CopyTree, ImportSummary];
  create: [CreateZnode, Stat];
  setData: [SetData, Stat];
  setAcl: [SetAcl, Stat];
  delete: [DeleteSubtree, DeleteProgress];
  sessions: [RowFilter, Sessions];
  session: [SessionSelector, SessionDetail];
  locks: [RowFilter, Locks];
  lock: [ZnodePathRequest, Lock];
  top: [TopUsageRequest, TopUsage];
  services: [AgentSelector, Services];
  service: [NameAtAgent, ServiceDetail];
  hosts: [AgentSelector, Hosts];
  host: [NameAtAgent, HostDetail];
  keys: [NameAtAgent, KeyListing];
  key: [NameAtAgent, KvEntry];
  agentSessions: [AgentSelector, AgentSessions];
  setMaintenance: [SetMaintenance, EmptyPayload];
  setOverride: [SetOverride, EmptyPayload];
  setKey: [SetKey, EmptyPayload];
  endAgentSession: [NameAtAgent, EmptyPayload];
  inDoubt: [EmptyPayload, InDoubtTransactions];
  txActivity: [EmptyPayload, TxActivity];
  searchTx: [TxSearchRequest, TxSearchResponse];
  abortSaga: [AbortSagaRequest, EmptyPayload];
  remedyStep: [StuckStepRequest, EmptyPayload];
  resolve: [ResolveTxRequest, ResolveTxResponse];
  demo: [EmptyPayload, DemoState];
  demoAct: [DemoActionRequest, DemoExplanation];
  demoOrder: [DemoOrderKind, DemoExplanation];
};

/**
 * No arguments, or no result.
 */
export type EmptyPayload = Record<symbol, never>;

/**
 * What the user has entered. The page sends it with every call.
 */
export type Credentials = {
/**
 * One of the tokens of the console's `--token-file`.
 */
accessToken: string | null,
/**
 * The result of `logIn`. Without it, the console reads the tree anonymously.
 */
login: string | null,
/**
 * The token for the agents.
 */
agentToken: string | null,
/**
 * The token for the transaction server.
 */
txToken: string | null, };

/**
 * Why a call failed.
 */
export type Failure = { kind: FailureKind,
/**
 * A sentence for the user.
 */
message: string, };

/**
 * What the page can do about a failure.
 */
export type FailureKind = "needsToken" | "loginExpired" | "denied" | "readOnly" | "notFound" | "conflict" | "invalid" | "unavailable";

/**
 * How the console was started. If `needsToken` is true, all other fields are empty.
 */
export type ConsoleInfo = {
/**
 * Whether the page must ask for an access token first.
 */
needsToken: boolean, version: string, allowsWrites: boolean,
/**
 * The connect string. Without one there are no ensemble, tree, session and lock views.
 */
servers: string | null,
/**
 * The agents' URLs. Calls name an agent by its index. If the list is empty, there is no
 * registry view.
 */
agents: Array<string>,
/**
 * The transaction server's URL. Without one there is no transaction view.
 */
tx: string | null,
/**
 * Whether this is the console of `quorate demo`.
 */
isDemo: boolean, };

/**
 * An identity for the ensemble.
 */
export type LoginRequest = { scheme: LoginScheme, user: string, password: string, };

/**
 * How a user authenticates to the ensemble.
 */
export type LoginScheme = "digest" | "sasl";

/**
 * A login that the console keeps in its memory.
 */
export type LoginResponse = {
/**
 * The value for `login` in the credentials.
 */
login: string,
/**
 * Such as `digest:alice`.
 */
user: string, };

/**
 * All members, as the console last saw them. The console polls them every two seconds.
 */
export type Overview = {
/**
 * The console's clock.
 */
now: number, health: Health,
/**
 * The top line, such as "Healthy: 3 of 3 voters are in sync".
 */
summary: string,
/**
 * Why there is no quorum, and anything else that needs attention.
 */
problems: Array<string>,
/**
 * Advice on settings that would let the console show more data.
 */
hints: Array<string>, members: Array<Member>,
/**
 * Newest first.
 */
elections: Array<Election>, };

/**
 * Whether the ensemble accepts writes.
 */
export type Health = "healthy" | "degraded" | "down" | "unknown";

/**
 * A server. A value is `null` if the server does not report it.
 */
export type Member = {
/**
 * The member's entry in `--server`; `null` if it is not listed there. An unlisted member
 * is not polled.
 */
address: string | null,
/**
 * Its `myid`.
 */
id: string | null, role: Role,
/**
 * Why it does not serve, or cannot be reached.
 */
detail: string | null,
/**
 * When it last responded.
 */
seenAt: number | null,
/**
 * Whether the last poll failed. If so, the values below date from `seenAt`.
 */
isStale: boolean,
/**
 * Whether the ensemble keeps accepting writes while this member restarts; `null` if
 * unknown.
 */
mayRestart: boolean | null,
/**
 * The reason for `mayRestart`, as a sentence.
 */
restartAdvice: string, version: string | null, engine: string | null, zxid: string | null,
/**
 * The number of transactions by which it is behind the leader.
 */
lag: number | null,
/**
 * The mean request latency since the previous poll. A ZooKeeper server reports the mean
 * since it started.
 */
latencyMs: number | null, connections: number | null, outstanding: number | null, znodes: number | null,
/**
 * The size of its snapshots and logs.
 */
diskUsedBytes: number | null, diskFreeBytes: number | null,
/**
 * When the first of its certificates expires.
 */
certificateExpiresAt: number | null,
/**
 * The last ten minutes, oldest first. Failed polls leave gaps.
 */
samples: Array<MemberSample>, };

/**
 * A member's role.
 */
export type Role = "leader" | "follower" | "observer" | "standalone" | "readOnly" | "notServing" | "unreachable" | "notPolled";

/**
 * One poll of a member.
 */
export type MemberSample = { at: number, requestsPerSecond: number | null, latencyMs: number | null, connections: number | null, lag: number | null, };

/**
 * A change of leadership.
 */
export type Election = { at: number,
/**
 * The epoch, term, ballot or ring.
 */
epoch: string,
/**
 * The new leader's id or address.
 */
leader: string, cause: string,
/**
 * How long the service was unavailable. Only a member that was serving before the election
 * can report this.
 */
unavailableMs: number | null, };

/**
 * A znode's absolute path.
 */
export type ZnodePathRequest = { path: string, };

/**
 * A znode's metadata. The page polls it, and reloads the znode if it has changed.
 */
export type Stat = { czxid: string, mzxid: string, pzxid: string, ctime: number, mtime: number, version: number, cversion: number, aversion: number,
/**
 * The session that owns an ephemeral znode.
 */
ephemeralOwner: string | null, dataLength: number, numChildren: number, };

/**
 * A znode.
 */
export type Znode = { stat: Stat, value: DisplayValue,
/**
 * Whether the data is null. `value` is then empty.
 */
isNull: boolean, acl: Array<Acl>, };

/**
 * The data of a znode or key.
 */
export type DisplayValue = {
/**
 * The text, or the bytes in Base64 if the format is `binary`.
 */
content: string, format: ValueFormat,
/**
 * Whether the stored bytes are `content` compressed with gzip.
 */
isGzip: boolean, };

/**
 * How a value's content is written.
 */
export type ValueFormat = "text" | "json" | "binary";

/**
 * An entry of an ACL.
 */
export type Acl = { scheme: string, id: string,
/**
 * Some of the letters `cdrwa`.
 */
permissions: string, };

/**
 * Requests a page of up to 200 children.
 */
export type ListChildren = { path: string,
/**
 * The previous page's `next`.
 */
after: string | null,
/**
 * Lists only names that contain this text, as stored or percent-decoded, ignoring case.
 */
filter: string, };

/**
 * A page of children. With a filter it may be empty and still have a `next`.
 */
export type ChildrenPage = { children: Array<Child>,
/**
 * The number of all children, without the filter.
 */
total: number,
/**
 * Whether the names are sorted. A large parent's children come in the server's order.
 */
isSorted: boolean,
/**
 * `null` on the last page.
 */
next: string | null, };

/**
 * A child. The numbers are `null` if the user may not read it.
 */
export type Child = { name: string, numChildren: number | null, dataLength: number | null,
/**
 * Whether its data is null, and not just empty.
 */
isNull: boolean, isEphemeral: boolean, };

/**
 * The size of a subtree.
 */
export type SubtreeSize = {
/**
 * The znode and its descendants.
 */
znodes: number, };

/**
 * The children with the most descendants. Counting puts load on the server, so the page must
 * not poll this result.
 */
export type LargestSubtrees = {
/**
 * At most 50, largest first.
 */
subtrees: Array<ChildSubtreeSize>,
/**
 * Whether every child could be read and was counted within the time limit.
 */
isComplete: boolean, };

/**
 * A child and the size of its subtree.
 */
export type ChildSubtreeSize = { path: string, znodes: number, };

/**
 * Starts or continues a search. Each call searches for about half a second.
 */
export type SearchRequest = { path: string,
/**
 * The text to find, ignoring case.
 */
text: string, inNames: boolean, inValues: boolean,
/**
 * The previous call's `next`.
 */
resume: string | null, };

/**
 * The results of one call of a search.
 */
export type SearchResults = { matches: Array<SearchMatch>,
/**
 * The number of znodes that this call has examined.
 */
visited: number,
/**
 * The number of znodes that the user may not read, or whose children cannot be listed.
 */
skipped: number,
/**
 * `null` when the search has ended.
 */
next: string | null, };

/**
 * A znode that a search has found.
 */
export type SearchMatch = { path: string,
/**
 * The text around the match in the value; `null` if only the name matches.
 */
excerpt: string | null, };

/**
 * A subtree as a file.
 */
export type ExportedSubtree = {
/**
 * The JSON text of the file.
 */
file: string, znodes: number,
/**
 * The number of ephemeral znodes, which the file omits.
 */
ephemerals: number,
/**
 * The number of znodes that cannot be imported, because their ACL has a hidden digest.
 */
hiddenDigests: number, };

/**
 * Writes an exported subtree to `path`, whose parent must exist.
 */
export type ImportRequest = { path: string, file: string,
/**
 * Whether to replace the values of existing znodes. Their ACLs never change.
 */
overwrite: boolean,
/**
 * The preview's fingerprint. If it is given, the import fails with a conflict unless it
 * would do what the preview showed.
 */
fingerprint: string | null, };

/**
 * What an import would do. If the import would be refused, its preview fails in the same way.
 */
export type ImportPreview = {
/**
 * Every znode of the file, sorted by action and then by path.
 */
znodes: Array<PreviewedZnode>, fingerprint: string, created: number, changed: number, unchanged: number,
/**
 * The number of existing znodes that differ from the file, but are not written.
 */
kept: number,
/**
 * What the operator must know about the result.
 */
warning?: string, };

/**
 * A znode at the destination of an import.
 */
export type PreviewedZnode = { path: string, action: ImportAction,
/**
 * Whether it exists as an ephemeral znode. It remains one, and ends with its session.
 */
isEphemeral: boolean,
/**
 * Whether it exists with another ACL than the file's, which it keeps; `null` if that is
 * unknown, as with a hidden digest.
 */
hasOtherAcl: boolean | null, };

/**
 * What an import does to a znode.
 */
export type ImportAction = "overwrite" | "keep" | "create" | "unchanged";

/**
 * What an import or a copy has done, or would do.
 */
export type ImportSummary = { created: number, changed: number, unchanged: number,
/**
 * The number of existing znodes that differ from the file, but are not written.
 */
kept: number,
/**
 * What the operator must know about the result.
 */
warning?: string, };

/**
 * Copies a subtree with its ACLs, but without ephemeral znodes. `to` must not exist.
 */
export type CopyTree = { from: string, to: string, };

/**
 * Creates a persistent znode.
 */
export type CreateZnode = { path: string, value: DisplayValue, acl: Array<Acl>, };

/**
 * Replaces a znode's data, if it still has this `czxid` and `version`.
 */
export type SetData = { path: string, value: DisplayValue, czxid: string, version: number, };

/**
 * Replaces a znode's ACL, if it still has this `aversion`.
 */
export type SetAcl = { path: string, acl: Array<Acl>, aversion: number, };

/**
 * Deletes znodes of a subtree; one call runs for up to two seconds. The page repeats the call
 * until nothing remains.
 */
export type DeleteSubtree = { path: string,
/**
 * The number of znodes that the user agreed to delete, minus those deleted by earlier
 * calls. The call fails with a conflict if the subtree is larger.
 */
znodes: number, };

/**
 * The progress of a deletion.
 */
export type DeleteProgress = { deleted: number, isDone: boolean, };

/**
 * Requests up to 100 rows that contain a text.
 */
export type RowFilter = { text: string, offset: number, };

/**
 * The sessions, sorted by their number of ephemeral znodes, highest first.
 */
export type Sessions = { sessions: Array<Session>,
/**
 * The number of sessions that match the filter.
 */
total: number,
/**
 * Whether any server has listed its sessions. If not, `total` means nothing.
 */
isKnown: boolean,
/**
 * Messages that say which data is missing, and how to get it.
 */
hints: Array<string>, };

/**
 * A session. Most fields are `null` while its client is not connected to a polled member.
 */
export type Session = { id: string,
/**
 * The client's address.
 */
client: string | null,
/**
 * The address of the member that the client is connected to.
 */
server: string | null, connectedAt: number | null, timeoutMs: number | null,
/**
 * The number of requests on this connection.
 */
requests: number | null, lastOperation: string | null, ephemerals: number | null, };

/**
 * Names a session.
 */
export type SessionSelector = { id: string, };

/**
 * A session with up to 1,000 ephemeral znodes and watches. Paths are omitted if the user may
 * not read their parent.
 */
export type SessionDetail = { session: Session, ephemerals: Array<string>, watches: Array<Watch>, hints: Array<string>, };

/**
 * A watch.
 */
export type Watch = { path: string,
/**
 * `data`, `children`, `persistent` or `recursive`.
 */
kind: string, };

/**
 * The parents of ephemeral znodes whose names follow a known recipe, sorted by their number of
 * contenders, highest first.
 */
export type Locks = {
/**
 * Each lock lists only the first of its waiters.
 */
locks: Array<Lock>, total: number,
/**
 * Whether a server has listed the ephemeral znodes. If not, `total` means nothing.
 */
isKnown: boolean, hints: Array<string>, };

/**
 * A lock or an election.
 */
export type Lock = { path: string, kind: LockKind,
/**
 * The number of contenders. Those that are neither holders nor waiters are uncertain.
 */
total: number, holders: number, waiters: number,
/**
 * The first 100, in the order of the queue.
 */
contenders: Array<Contender>, };

/**
 * The client recipe, as inferred from the names of the contenders' znodes.
 */
export type LockKind = "lock" | "readWriteLock" | "election" | "semaphore" | "unknown";

/**
 * A holder or a waiter.
 */
export type Contender = {
/**
 * The name of its znode.
 */
name: string, isHolder: boolean,
/**
 * Whether the names do not tell if it holds or waits. `isHolder` is then false.
 */
isUncertain: boolean,
/**
 * Whether it wants a read lock.
 */
isShared: boolean,
/**
 * When it joined the queue. Servers do not record when a waiter became the holder.
 */
since: number,
/**
 * `0x0` if its znode is persistent.
 */
session: string, client: string | null,
/**
 * The first bytes of the znode's data, where clients store their own name.
 */
label: string, };

/**
 * Requests the highest rows by one column.
 */
export type TopUsageRequest = { by: UsageColumn, };

/**
 * A column of [`UsageRow`].
 */
export type UsageColumn = "work" | "growth" | "requests" | "bytes" | "watches" | "ephemerals" | "stored";

/**
 * The heaviest users of all members, up to 10 of each kind.
 */
export type TopUsage = { sessions: Array<UsageRow>, addresses: Array<UsageRow>, identities: Array<UsageRow>,
/**
 * Each row includes all znodes below its path. Paths are omitted if the user may not read
 * their parent.
 */
paths: Array<UsageRow>,
/**
 * The sessions that write most, each with a subtree. Hidden like `paths`.
 */
writers: Array<UsageRow>, rateLimits: Array<RateLimit>,
/**
 * The members that have sent no report, each with the reason.
 */
problems: Array<string>, hints: Array<string>, };

/**
 * What a session, address, identity or subtree uses.
 */
export type UsageRow = { name: string,
/**
 * The subtree in which a writer writes.
 */
path: string | null,
/**
 * The address of a session's client.
 */
client: string | null,
/**
 * The member that a session's client is connected to.
 */
server: string | null,
/**
 * Work per second, where a small read is 1.
 */
work: number,
/**
 * The net growth of paths and data, in bytes per second.
 */
growth: number,
/**
 * Requests per second.
 */
requests: number,
/**
 * Bytes per second.
 */
bytes: number, watches: number, ephemerals: number, stored: number, };

/**
 * A limit on the request rate of an address or identity, on one member.
 */
export type RateLimit = { client: string, server: string | null, requestsPerSecond: number,
/**
 * How many requests the limit has delayed.
 */
delayed: number, };

/**
 * Names an agent by its index in `About.agents`.
 */
export type AgentSelector = { agent: number, };

/**
 * Names a service, a host, a key, a key prefix or a session at an agent.
 */
export type NameAtAgent = { agent: number, name: string, };

/**
 * All services, sorted by name.
 */
export type Services = { services: Array<ServiceSummary>, };

/**
 * A service with its instance counts.
 */
export type ServiceSummary = { name: string, tags: Array<string>, instances: number,
/**
 * The number of instances that are offered to clients.
 */
offered: number, passing: number, warning: number, critical: number,
/**
 * The number of overrides on the service and its instances.
 */
overrides: number,
/**
 * Whether concurrent overrides conflict.
 */
hasConflict: boolean, };

/**
 * A service with its instances.
 */
export type ServiceDetail = { overrides: OperatorOverrides, instances: Array<Instance>, };

/**
 * An instance of a service.
 */
export type Instance = { host: string, id: string, address: string, tags: Array<string>, meta: { [key in string]: string },
/**
 * The worst status of its checks and its host's checks.
 */
status: CheckStatus, isOffered: boolean,
/**
 * `healthy`, `guarded`, `last known`, `damped` or `failing`.
 */
standing: string,
/**
 * The answer of `quorate agent why`.
 */
reasons: Array<AvailabilityReason>, checks: Array<Check>,
/**
 * The weights in effect.
 */
weights: Weights, overrides: OperatorOverrides, isInMaintenance: boolean,
/**
 * The index of the agent that runs on the instance's host; `null` if the console was not
 * started with that agent. `setMaintenance` needs this index.
 */
ownAgent: number | null, };

/**
 * The result of a check.
 */
export type CheckStatus = "passing" | "warning" | "critical";

/**
 * A reason why an instance is or is not offered.
 */
export type AvailabilityReason = {
/**
 * The agent that reports it.
 */
who: string, says: string, forSeconds: number | null, };

/**
 * A health check.
 */
export type Check = { id: string, name: string, status: CheckStatus, output: string,
/**
 * The instance that it checks; `null` for a check of the host.
 */
instance: string | null, };

/**
 * The weights of an instance in DNS and load balancers, by its status.
 */
export type Weights = { passing: number, warning: number, };

/**
 * The overrides on a service or an instance. More than one override means a conflict.
 */
export type OperatorOverrides = { all: Array<OperatorOverride>,
/**
 * Identifies these overrides, so that `setOverride` replaces only what the user has seen.
 */
context: string, };

/**
 * An operator's override.
 */
export type OperatorOverride = { weights: Weights | null,
/**
 * Whether the instances are taken out of service.
 */
isDisabled: boolean, text: string, };

/**
 * All hosts, which Consul calls nodes, sorted by name.
 */
export type Hosts = {
/**
 * The host of the agent that responded.
 */
own: string, hosts: Array<Host>, };

/**
 * A host.
 */
export type Host = { name: string, address: string,
/**
 * `alive`, `leaving`, `left` or `failed`; `external` for a host without an agent.
 */
state: string,
/**
 * The worst status of all checks on it.
 */
status: CheckStatus, failingChecks: number, isInMaintenance: boolean,
/**
 * As in `Instance`.
 */
ownAgent: number | null, };

/**
 * A host with its instances and checks.
 */
export type HostDetail = { host: Host, meta: { [key in string]: string }, instances: Array<HostedInstance>, checks: Array<Check>, };

/**
 * An instance on a host.
 */
export type HostedInstance = { service: string, id: string, port: number, };

/**
 * One level of keys below a prefix, sorted. Those that end with a slash are prefixes.
 */
export type KeyListing = { keys: Array<string>, };

/**
 * A key.
 */
export type KvEntry = { value: DisplayValue, flags: string, modifyIndex: string,
/**
 * The session that holds the key's lock.
 */
session: string | null, };

/**
 * The sessions of Consul's API.
 */
export type AgentSessions = { sessions: Array<AgentSession>, };

/**
 * A session of Consul's API.
 */
export type AgentSession = { id: string, name: string, host: string, ttl: string,
/**
 * `release` or `delete`: what happens to its keys when it ends.
 */
behavior: string, checks: Array<string>, };

/**
 * Starts or ends the maintenance of an agent's host, or of one of its instances.
 */
export type SetMaintenance = { agent: number, instance: string | null, isOn: boolean, reason: string, };

/**
 * Replaces the overrides on a service, or on one of its instances.
 */
export type SetOverride = { agent: number, service: string,
/**
 * The instance's host and id.
 */
instance: [string, string] | null,
/**
 * `null` removes the overrides.
 */
value: OperatorOverride | null, context: string, };

/**
 * Writes or deletes a key, if its modify index is still `modifyIndex`.
 */
export type SetKey = { agent: number, name: string,
/**
 * `null` deletes the key.
 */
value: DisplayValue | null, flags: string,
/**
 * `0` creates the key.
 */
modifyIndex: string, };

/**
 * The transactions that are in doubt: each will either finish later or needs an operator.
 */
export type InDoubtTransactions = {
/**
 * Oldest first.
 */
transactions: Array<Transaction>,
/**
 * Statements for which the database does not report the blocking transaction.
 */
blocked: Array<BlockedStatement>,
/**
 * Databases that could not be checked, and other warnings.
 */
problems: Array<string>, };

/**
 * A transaction that has prepared branches, stuck steps or a report.
 */
export type Transaction = { id: string,
/**
 * Its idempotency key, or the `gid` that a caller of DTM's protocol has given it.
 */
name: string | null, ageSeconds: number | null,
/**
 * The server's word for its state; empty if the server reports none.
 */
state: string,
/**
 * The server's sentence about its state.
 */
description: string, isAbortableSaga: boolean, branches: Array<Branch>,
/**
 * The statements that wait for its locks.
 */
blocked: Array<BlockedStatement>, steps: Array<StuckTxStep>,
/**
 * A report that a database contradicts the transaction's outcome.
 */
report: string | null,
/**
 * The resolutions that `resolve` accepts for this transaction.
 */
resolutions: Array<Resolution>, };

/**
 * A prepared branch.
 */
export type Branch = { database: string, ageSeconds: number | null,
/**
 * What will happen to it.
 */
next: string, error: string | null, };

/**
 * A statement that waits for a prepared branch.
 */
export type BlockedStatement = { database: string, statement: string, };

/**
 * A step whose call has failed.
 */
export type StuckTxStep = { name: string,
/**
 * `try`, `confirm`, `cancel` or `check`.
 */
action: string, attempts: number, error: string, ageSeconds: number,
/**
 * Whether its retries are used up.
 */
isSuspended: boolean, };

/**
 * Retries or abandons a stuck step.
 */
export type StuckStepRequest = { transaction: string, step: string, givesUp: boolean, };

/**
 * Finishes a transaction by hand.
 */
export type ResolveTxRequest = { transaction: string, resolution: Resolution, };

/**
 * The arguments of `quorate tx resolve`.
 */
export type Resolution = "commit" | "abort" | "discard" | "seen";

/**
 * The work of the transaction server.
 */
export type TxActivity = { committedLastMinute: number, abortedLastMinute: number, openTransactions: number,
/**
 * Of all servers.
 */
unfinishedSagas: number,
/**
 * Some of the unfinished sagas.
 */
sagas: Array<TxSummary>,
/**
 * Newest first.
 */
recent: Array<TxSummary>, };

/**
 * A transaction or a saga, in the server's words.
 */
export type TxSummary = { id: string,
/**
 * Its idempotency key, or its `gid`.
 */
name: string | null, state: string, description: string, reason: string | null,
/**
 * The time since its end.
 */
ageSeconds: number | null, isAbortableSaga: boolean, steps: Array<SagaStep>, };

/**
 * A step of a saga.
 */
export type SagaStep = { name: string, state: string, };

/**
 * Finds transactions and sagas.
 */
export type TxSearchRequest = {
/**
 * An id or an idempotency key.
 */
text: string, };

/**
 * The result of `searchTx`.
 */
export type TxSearchResponse = { found: Array<TxSummary>, };

/**
 * Makes a saga cancel its steps.
 */
export type AbortSagaRequest = { saga: string, };

/**
 * The result of `resolve`.
 */
export type ResolveTxResponse = { message: string, };

/**
 * Everything that the demo's view shows.
 */
export type DemoState = {
/**
 * The name of the ensemble's protocol.
 */
engine: string,
/**
 * Whether the members form a ring, which has no leader.
 */
isRing: boolean,
/**
 * The directory with the logs and the data.
 */
directory: string,
/**
 * All processes, ordered by kind.
 */
processes: Array<DemoProcess>,
/**
 * The recent rates of the ensemble's writes, oldest first.
 */
writeRates: Array<DemoWriteRate>,
/**
 * `null` while the ensemble does not respond.
 */
work: DemoWork | null,
/**
 * The unfinished and the latest orders, newest first.
 */
orders: Array<DemoOrder>,
/**
 * The user's actions and the changes of roles, newest first.
 */
events: Array<DemoEvent>,
/**
 * The commands to try in a terminal.
 */
commands: Array<DemoCommand>,
/**
 * Why the demo does not have the usual ports; `null` if it has them.
 */
portWarning: string | null, };

/**
 * A child process of the demo.
 */
export type DemoProcess = {
/**
 * Such as `member-1`.
 */
name: string,
/**
 * The program that it runs.
 */
kind: DemoProcessKind,
/**
 * Its state in the operating system.
 */
state: DemoProcessState,
/**
 * `null` if it has been killed or has exited.
 */
pid: number | null,
/**
 * Set if it has exited.
 */
lastLogLine: string | null,
/**
 * Whether its relays block its traffic.
 */
isCutOff: boolean,
/**
 * What the cluster reports about it, such as `Leader`. This lags behind `state`.
 */
role: string,
/**
 * The kind of `role`.
 */
roleKind: DemoRoleKind,
/**
 * The member to which a worker or the transaction server is connected.
 */
connectedTo: string | null,
/**
 * What the user can do to it now.
 */
actions: Array<DemoAction>, };

/**
 * The program that a process runs.
 */
export type DemoProcessKind = "member" | "worker" | "service" | "agent" | "txServer";

/**
 * The state of a process in the operating system.
 */
export type DemoProcessState = "running" | "paused" | "killed" | "exited";

/**
 * What a role says about a process.
 */
export type DemoRoleKind = "leading" | "working" | "failing" | "unknown";

/**
 * A fault, or its repair.
 */
export type DemoAction = "kill" | "pause" | "resume" | "restart" | "cutOff" | "reconnect";

/**
 * The arguments of `demoAct`.
 */
export type DemoActionRequest = {
/**
 * The name of the process.
 */
process: string,
/**
 * One of its `actions`.
 */
action: DemoAction, };

/**
 * What to expect after an action.
 */
export type DemoExplanation = {
/**
 * A sentence that names the action.
 */
title: string,
/**
 * The effect to look for.
 */
text: string,
/**
 * The id of a lesson in the laboratory.
 */
lesson: string, };

/**
 * The ensemble's writes in a short interval.
 */
export type DemoWriteRate = {
/**
 * The end of the interval.
 */
at: number,
/**
 * The number of writes per second.
 */
value: number, };

/**
 * The progress of the workers.
 */
export type DemoWork = {
/**
 * The lock's holder, and then the waiters.
 */
lockQueue: Array<string>,
/**
 * The count that the lock protects.
 */
tasksDone: number, };

/**
 * An order of the sample shop, which is a saga.
 */
export type DemoOrder = {
/**
 * Counts from 1.
 */
number: number,
/**
 * Whether the user has placed it.
 */
isUsers: boolean,
/**
 * The saga's last known state.
 */
state: DemoOrderState,
/**
 * Whether a refund has failed, and waits for an operator.
 */
hasStuckStep: boolean,
/**
 * What stock, payment and shipping have done; `null` before the first call.
 */
steps: Array<string | null>, };

/**
 * The state of an order's saga, under the transaction server's name for it.
 */
export type DemoOrderState = "new" | "running" | "committed" | "compensating" | "aborted";

/**
 * Whether shipping will accept an order.
 */
export type DemoOrderKind = "deliverable" | "undeliverable";

/**
 * Something that has happened.
 */
export type DemoEvent = {
/**
 * When the demo noticed it.
 */
at: number,
/**
 * A sentence.
 */
text: string, };

/**
 * A command to try.
 */
export type DemoCommand = {
/**
 * What the command does.
 */
purpose: string,
/**
 * The line to paste into a shell.
 */
command: string, };
