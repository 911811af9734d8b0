package api

import (
	"net/http"
	"time"
)

// The timeouts that several routes share.
const (
	noTimeout     = 0
	statusTimeout = 5 * time.Second  // for requests that read the state of this node or of other running members
	commitTimeout = 20 * time.Second // for requests that commit one change to the log
	changeTimeout = 2 * time.Minute  // for changes that can include a switchover, or wait for other members
)

// The routes for load balancers, schedulers, monitoring and browsers.
var (
	// GetHealth responds with 200 while the node is the master, a follower or a witness, or is
	// waiting for 'phxsql init'; see State.Steady.
	GetHealth = resource[Health]("/healthz", AccessOpen, statusTimeout,
		Route{Summary: "Whether the node is blank, a witness, a follower or the master"})
	// GetLiveness responds with 200 while the process runs. It ignores failures of mysqld and of
	// other members, because restarting the node would not repair them.
	GetLiveness = resource[Probe]("/livez", AccessOpen, noTimeout,
		Route{Summary: "200 while the process responds"})
	// GetReadiness is the readiness probe for load balancers, and for schedulers such as Kubernetes.
	GetReadiness = get[ReadinessQuery, Probe]("/readyz", AccessOpen, noTimeout,
		Route{Summary: "200 if the node serves clients and the next member may be restarted, or if the given port serves clients"})
	// GetPrimary is the health check for a load balancer of the read-write port.
	GetPrimary = resource[Health]("/primary", AccessOpen, statusTimeout,
		Route{Summary: "200 if the node accepts writes"})
	// GetReplica is the health check for a load balancer of the read-only port.
	GetReplica = get[ReplicaQuery, Health]("/replica", AccessOpen, statusTimeout,
		Route{Summary: "200 if the node is a follower within a replication lag"})
	// GetMetrics returns the Prometheus metrics. It requires AccessViewer unless admin.open_metrics
	// is set.
	GetMetrics = declare(http.MethodGet, "/metrics", AccessOpen, noTimeout,
		Route{Summary: "Metrics for Prometheus", mediaType: "text/plain"})
	// GetConsole serves the static files of the web console.
	GetConsole = declare(http.MethodGet, ConsolePath, AccessOpen, noTimeout,
		Route{Summary: "The web console", mediaType: "text/html"})
)

// The routes for the status, the history and the load. They need no quorum.
var (
	// GetCaller shows how the node has authenticated the request.
	GetCaller = resource[CallerInfo]("/v1/caller", AccessViewer, noTimeout,
		Route{Summary: "The name and role of the caller", Console: true})
	// GetStatus returns the node's view of the cluster. It does not wait for other nodes, and also
	// works on a node that belongs to no cluster yet.
	GetStatus = resource[Status]("/v1/status", AccessViewer, statusTimeout,
		Route{Summary: "The node's view of the cluster", Console: true})
	// GetEvents returns the node's recent log messages (events) that follow a given sequence
	// number. If there are none, it can wait for the next one.
	GetEvents = get[EventsQuery, EventsResult]("/v1/events", AccessViewer, noTimeout,
		Route{Summary: "The node's events"})
	// GetWhy returns the cluster's failovers and other events, as far as the node knows them. It
	// serves 'phxsql why'.
	GetWhy = get[WhyQuery, WhyResult]("/v1/why", AccessViewer, noTimeout,
		Route{Summary: "The cluster's events and failover history", Console: true})
	// GetLoadHistory returns the load of all members over time.
	GetLoadHistory = get[RangeQuery, History]("/v1/history", AccessViewer, noTimeout,
		Route{Summary: "The load of the members over time", Console: true})
	// GetTopSQL returns the most time-consuming statements, collected from all members that
	// respond.
	GetTopSQL = get[RangeQuery, TopSQL]("/v1/top", AccessViewer, noTimeout,
		Route{Summary: "The statements that took the most time", Console: true})
	// GetStatement returns details of one statement that GetTopSQL lists: its statistics over time,
	// and its latency.
	GetStatement = get[StatementQuery, StatementDetail]("/v1/top/statement", AccessViewer, noTimeout,
		Route{Summary: "The trend and the latency of one statement", Console: true})
	// GetPlan runs EXPLAIN on a recent sample of a statement. The statement is not executed.
	GetPlan = get[PlanQuery, StatementPlan]("/v1/top/plan", AccessViewer, noTimeout,
		Route{Summary: "A sample of a statement and its plan", Console: true})
)

// The routes for the heartbeat URL and the webhook.
var (
	// ListAlerts says which URLs are set.
	ListAlerts = resource[AlertList]("/v1/alerts", AccessViewer, statusTimeout,
		Route{Summary: "Whether a heartbeat URL and a webhook are set"})
	// SetAlert sets or removes a URL.
	SetAlert = post[AlertRequest, AlertList]("/v1/alerts", AccessAdmin, commitTimeout,
		Route{Summary: "Set or remove the heartbeat URL or the webhook", LogMessage: "alert change requested"})
	// TestAlerts makes each running member call each URL.
	TestAlerts = post[AlertTestRequest, AlertTest]("/v1/alerts/test", AccessOperator, changeTimeout,
		Route{Summary: "Call the heartbeat URL and the webhook from each member", LogMessage: "alert test requested", OptionalBody: true})
)

// The routes for client sessions.
var (
	// ListSessions lists the client sessions on all running members. Statements are shown only to
	// callers with the role "admin".
	ListSessions = resource[SessionList]("/v1/sessions", AccessViewer, statusTimeout,
		Route{Summary: "All client sessions"})
	// ListActiveSessions lists sessions and their lock waits on all members that respond. Literals
	// in statements are shown only to callers with the role "admin".
	ListActiveSessions = get[SessionQuery, ActiveSessions]("/v1/sessions/active", AccessViewer, noTimeout,
		Route{Summary: "Sessions with their transactions and lock waits", Console: true})
	// ListInterruptedSessions lists the sessions that the running members have recently closed or rolled back.
	ListInterruptedSessions = get[HarmQuery, Harm]("/v1/sessions/interrupted", AccessOperator, commitTimeout,
		Route{Summary: "Recently interrupted sessions"})
	// EndSession terminates a session on any member.
	EndSession = post[EndSessionRequest, EndSessionResult]("/v1/sessions/end", AccessOperator, commitTimeout,
		Route{Summary: "End a session", LogMessage: "session termination requested", Console: true})
)

// The routes for rules that limit statements. A request that changes a rule returns once the change
// is in effect on the running members.
var (
	// ListRules lists the rules. Each rule's counters are summed over all members that respond.
	ListRules = resource[RuleList]("/v1/rules", AccessViewer, statusTimeout,
		Route{Summary: "The rules that limit statements, and their counts", Console: true})
	// AddRule adds or replaces a rule.
	AddRule = post[RuleRequest, RuleResult]("/v1/rules", AccessOperator, commitTimeout,
		Route{Summary: "Add or replace a rule", LogMessage: "rule requested", Console: true})
	// SetRuleMode selects whether a rule is enforced or only counts statements; see Rule.CountOnly.
	SetRuleMode = post[RuleModeRequest, RuleResult]("/v1/rules/mode", AccessOperator, commitTimeout,
		Route{Summary: "Enforce a rule, or let it only count", LogMessage: "rule mode change requested", Console: true})
	// RemoveRule removes a rule.
	RemoveRule = post[RuleTarget, RuleResult]("/v1/rules/remove", AccessOperator, commitTimeout,
		Route{Summary: "Remove a rule", LogMessage: "rule removal requested", Console: true})
)

// The routes for the logs of clients' statements. Each merges the records of all members that respond, and
// ends with a record of the event "incomplete" for each gap.
var (
	// ReadSlowLog returns slow queries, without their literals.
	ReadSlowLog = stream[ClientLogQuery, ClientRecord]("/v1/slow-log", AccessViewer,
		Route{Summary: "The slow queries of all members", ItemField: "record", EarlyHeader: true, Console: true})
	// ReadAccessLog returns the records of the access log.
	ReadAccessLog = stream[ClientLogQuery, ClientRecord]("/v1/access-log", AccessAdmin,
		Route{Summary: "The access log of all members", ItemField: "record", EarlyHeader: true})
)

// GetTables inspects the tables of the master, which can take 20 seconds.
var GetTables = get[TableQuery, TableReport]("/v1/tables", AccessViewer, 25*time.Second,
	Route{Summary: "The largest tables, tables without a key, redundant indexes and AUTO_INCREMENT columns that are running out", Console: true})

// The routes for the replicated log and its readers.
var (
	// DumpLog returns the node's chosen entries in ascending order.
	DumpLog = stream[LogRange, LogEntry]("/v1/log", AccessViewer,
		Route{Summary: "Entries of the replicated log", ItemField: "entry"})
	// FindChanges returns matching changes in log order. It exposes row data, and may take a long time
	// to find its first result.
	FindChanges = stream[LogQuery, LogChange]("/v1/log/find", AccessAdmin,
		Route{Summary: "Row changes in the replicated log", ItemField: "change", EarlyHeader: true, Console: true})
	// Undo reverts transactions, or previews the effect of reverting them. The cluster must have a
	// master.
	Undo = post[UndoRequest, UndoResult]("/v1/undo", AccessAdmin, time.Hour,
		Route{Summary: "Revert transactions, or preview that", LogMessage: "undo requested", Console: true})
	// ListReaders lists the binary log readers on all running members.
	ListReaders = resource[ReaderList]("/v1/readers", AccessViewer, statusTimeout,
		Route{Summary: "The binary log readers", Console: true})
	// KeepReader registers a binary log reader, so that the log is retained even while the reader
	// is disconnected.
	KeepReader = post[ReaderRequest, KeptReader]("/v1/readers/keep", AccessOperator, commitTimeout,
		Route{Summary: "Retain the log for a reader", LogMessage: "log retention for a reader requested"})
	// AllowReader lets a reader read a binary log that lacks the rows which foreign keys change.
	AllowReader = post[ReaderRequest, AllowedReader]("/v1/readers/allow", AccessOperator, commitTimeout,
		Route{Summary: "Accept that a reader misses cascaded changes", LogMessage: "stream without cascaded changes requested"})
	// ForgetReader reverses KeepReader and AllowReader, and clears the reader's last position.
	ForgetReader = post[ReaderRequest, KeptReader]("/v1/readers/forget", AccessOperator, commitTimeout,
		Route{Summary: "Stop retaining the log for a reader", LogMessage: "reader removal requested"})
)

// The routes that control the master.
var (
	// Switchover makes another member the master, and returns when the new master serves clients.
	// It also succeeds if the target is already the master.
	Switchover = post[SwitchoverRequest, SwitchoverResult]("/v1/switchover", AccessOperator, changeTimeout,
		Route{Summary: "Switch over to another master", LogMessage: "switchover requested", Console: true})
	// PreviewSwitchover returns the target of a switchover, and the sessions that it would wait for or interrupt.
	// It observes the sessions for up to switchover.drain.
	PreviewSwitchover = get[SwitchoverQuery, SwitchoverPreview]("/v1/switchover/preview", AccessOperator, changeTimeout,
		Route{Summary: "What a switchover would do", Console: true})
	// PreviewDrain is like PreviewSwitchover, for the maintenance or restart of a member. It includes the switchover of a
	// master, but does not check whether the cluster can do without the member.
	PreviewDrain = get[DrainQuery, SwitchoverPreview]("/v1/members/maintenance/preview", AccessOperator, changeTimeout,
		Route{Summary: "What the drain of a member would do"})
	// Promote makes a member the master although its data differs or is unverified. It applies only
	// if no other member can be the master.
	Promote = post[PromoteRequest, PromoteResult]("/v1/promote", AccessAdmin, changeTimeout,
		Route{Summary: "Promote an ineligible member", LogMessage: "forced promotion requested"})
	// Pause suspends or resumes automatic failover.
	Pause = post[PauseRequest, PauseResult]("/v1/pause", AccessOperator, changeTimeout,
		Route{Summary: "Pause or resume failover", LogMessage: "pause requested"})
	// SetReadOnly turns read-only mode on or off, and returns when the master is in the requested
	// mode. The call is idempotent.
	SetReadOnly = post[ReadOnlyRequest, ReadOnlyResult]("/v1/read-only", AccessOperator, changeTimeout,
		Route{Summary: "Turn read-only mode on or off", LogMessage: "read-only mode requested"})
	// RunAudit runs one consistency check, which compares the rows and accounts of all members. The
	// request has no overall timeout, because its duration depends on the amount of data. Instead,
	// the check compares the data in parts, each with its own timeout.
	RunAudit = post[AuditRequest, AuditResult]("/v1/audit", AccessOperator, noTimeout,
		Route{Summary: "Run a consistency check", LogMessage: "audit requested", OptionalBody: true})
)

// The routes for membership.
var (
	// InitCluster creates a cluster from nodes that belong to no cluster yet, including the node
	// that receives the request. It returns when the cluster serves clients and the first account
	// exists. A node that already belongs to a cluster refuses the request.
	InitCluster = post[InitRequest, InitResult]("/v1/init", AccessAdmin, 5*time.Minute,
		Route{Summary: "Create a cluster", LogMessage: "init requested"})
	// AddMember admits a new, running node, and returns when the node is a learner (a nonvoting
	// member). The node then obtains the data and its final role automatically. The call can be
	// repeated.
	AddMember = post[AddRequest, MembersResult]("/v1/members/add", AccessAdmin, changeTimeout,
		Route{Summary: "Add a member", LogMessage: "member add requested"})
	// RemoveMember removes a member. If that member is the master, a switchover is performed first.
	RemoveMember = post[RemoveRequest, MembersResult]("/v1/members/remove", AccessAdmin, changeTimeout,
		Route{Summary: "Remove a member", LogMessage: "member remove requested"})
	// ChangeRole makes a learner a voter, or a voter a learner.
	ChangeRole = post[RoleRequest, MembersResult]("/v1/members/role", AccessAdmin, changeTimeout,
		Route{Summary: "Change the role of a member", LogMessage: "member role change requested"})
	// SetHosts sets the list of intended members, and returns when the list is committed. Members
	// are then added and removed in the background to match the list.
	SetHosts = post[HostsRequest, HostsRequest]("/v1/members/set", AccessAdmin, commitTimeout,
		Route{Summary: "Set the hosts of a cluster with automatic membership", LogMessage: "member list change requested"})
	// RestartMember gracefully restarts a member other than the master, provided that the remaining
	// members form a quorum. It returns as soon as the member has accepted the request.
	RestartMember = post[RestartRequest, RestartResult]("/v1/members/restart", AccessOperator, changeTimeout,
		Route{Summary: "Restart a member", LogMessage: "member restart requested"})
	// SetMaintenance takes a member out of service, provided that the remaining members form a quorum, or
	// brings it back. It returns as soon as the member has recorded the request.
	SetMaintenance = post[MaintenanceRequest, MaintenanceResult]("/v1/members/maintenance", AccessOperator, changeTimeout,
		Route{Summary: "Begin or end the maintenance of a member", LogMessage: "member maintenance requested"})
	// ListEngines returns the MySQL release that each member runs now, and the release that it
	// would run after a restart.
	ListEngines = resource[[]MemberEngine]("/v1/members/engines", AccessViewer, statusTimeout,
		Route{Summary: "The MySQL versions of the members"})
	// AllowSeries permits a member to upgrade its data to a later MySQL series at its next start.
	AllowSeries = post[SeriesRequest, SeriesRequest]("/v1/members/series", AccessOperator, changeTimeout,
		Route{Summary: "Allow a member's upgrade to a later MySQL series", LogMessage: "upgrade to a later series requested"})
	// CheckEngine searches the master's schema and accounts for what the known defects and
	// incompatibilities of a MySQL release affect.
	CheckEngine = get[EngineQuery, EngineReport]("/v1/engine/check", AccessOperator, inventoryTimeout,
		Route{Summary: "What the known defects of a MySQL release affect"})
	// TryEngine has a member resolve all objects, with its running MySQL or with a later series.
	TryEngine = post[TrialRequest, TrialResult]("/v1/engine/try", AccessOperator, noTimeout,
		Route{Summary: "Try a member's data with its MySQL or a later series", LogMessage: "trial of MySQL requested"})
	// PutBackEngine withdraws AllowSeries: at its next start, the member returns to the series that
	// it ran before.
	PutBackEngine = post[SeriesRequest, SeriesRequest]("/v1/engine/put-back", AccessOperator, changeTimeout,
		Route{Summary: "Return a member to its earlier MySQL series", LogMessage: "return to the earlier series requested"})
	// Discover returns a node's description of itself, for automatic membership. Although the route
	// is declared as AccessOpen, its handler requires a certificate that is derived from the
	// cluster secret. It does not accept tokens.
	Discover = get[DiscoveryQuery, Discovery]("/v1/discovery", AccessOpen, noTimeout,
		Route{Summary: "Internal: what a node with automatic membership holds; requires a cluster certificate"})
	// OpenClone connects another member to the node's mysqld; see DialClone.
	OpenClone = declare(http.MethodPost, "/v1/copy", AccessAdmin, noTimeout,
		Route{Summary: "Internal: upgrade the connection to a clone stream", mediaType: "application/octet-stream"})
)

// The routes for rehearsals, which compare the clients' statements on two MySQL servers.
var (
	// StartRehearsal starts a rehearsal. It ends unless the caller renews it through GetRehearsal.
	StartRehearsal = post[RehearsalRequest, RehearsalStarted]("/v1/rehearsal/start", AccessOperator, changeTimeout,
		Route{Summary: "Start a rehearsal", LogMessage: "rehearsal requested", OptionalBody: true})
	// GetRehearsal returns the running or the latest rehearsal among the members that respond.
	GetRehearsal = get[RehearsalQuery, Rehearsal]("/v1/rehearsal", AccessViewer, commitTimeout,
		Route{Summary: "The state and the report of the latest rehearsal", Console: true})
	// StopRehearsal ends a rehearsal, and returns it without its statements once the candidate is gone.
	StopRehearsal = post[RehearsalTarget, Rehearsal]("/v1/rehearsal/stop", AccessOperator, changeTimeout,
		Route{Summary: "End a rehearsal", LogMessage: "end of the rehearsal requested", OptionalBody: true})
)

// The routes for settings.
var (
	// GetSettings returns the settings as the node knows them.
	GetSettings = resource[SettingsResult]("/v1/config", AccessViewer, noTimeout,
		Route{Summary: "The cluster-wide settings", Console: true})
	// GetSettingsHistory returns the most recent changes of the settings, oldest first.
	GetSettingsHistory = resource[SettingsHistory]("/v1/config/history", AccessViewer, noTimeout,
		Route{Summary: "The changes of the settings", Console: true})
	// ChangeSettings changes cluster-wide settings, and returns when the change is committed to the
	// log. Some settings require AccessAdmin; see SettingRole.
	ChangeSettings = post[SettingsRequest, SettingsResult]("/v1/config/change", AccessOperator, changeTimeout,
		Route{Summary: "Change cluster-wide settings", LogMessage: "settings change requested", Console: true})
)

// The routes for accounts and tokens. Changes require the highest access level, because a password
// gives access to the data, and a join token gives access to the cluster secret.
var (
	// ListAccounts lists the client accounts in the node's own mysqld.
	ListAccounts = resource[AccountList]("/v1/accounts", AccessViewer, statusTimeout,
		Route{Summary: "The client accounts"})
	// ResetAccount resets the password of a client account. The cluster must have a master.
	ResetAccount = post[ResetRequest, ResetResult]("/v1/accounts/reset", AccessAdmin, commitTimeout,
		Route{Summary: "Reset the password of an account", LogMessage: "account reset requested"})
	// RotateAccounts changes the passwords of the agents' accounts, and returns when all running
	// members use the new passwords.
	RotateAccounts = post[RotateRequest, RotateResult]("/v1/accounts/rotate", AccessAdmin, changeTimeout,
		Route{Summary: "Rotate the internal passwords", LogMessage: "account rotation requested"})
	// ListTokens returns the tokens that the node knows of.
	ListTokens = resource[TokenList]("/v1/tokens", AccessViewer, noTimeout,
		Route{Summary: "The tokens, without their secrets"})
	// CreateToken creates a single-use join token, or a token for this API.
	CreateToken = post[TokenRequest, TokenResult]("/v1/tokens", AccessAdmin, commitTimeout,
		Route{Summary: "Create a token", LogMessage: "token requested"})
	// RevokeToken revokes a join token or an admin API token.
	RevokeToken = post[RevokeRequest, TokenInfo]("/v1/tokens/revoke", AccessAdmin, commitTimeout,
		Route{Summary: "Revoke a token", LogMessage: "token revocation requested"})
	// Join exchanges a join token for the cluster secret. The token in the request authenticates
	// the caller. A refused request does not use up the token.
	Join = post[RedeemRequest, RedeemResult]("/v1/join", AccessOpen, commitTimeout,
		Route{Summary: "Exchange a join token for the cluster secret"})
)

// GetCA returns the CA with which MySQL clients verify the nodes.
var GetCA = resource[CA]("/v1/ca", AccessViewer, noTimeout, Route{Summary: "The CA certificate for MySQL clients"})

// The routes for backups.
var (
	// ListBackups lists the backups in the backup target. Years of log objects take hundreds of requests.
	ListBackups = resource[BackupList]("/v1/backups", AccessViewer, 10*time.Minute,
		Route{Summary: "The points in time that can be restored", Console: true})
	// StartBackup starts a full backup on the member that writes backups.
	StartBackup = post[BackupRequest, BackupResult]("/v1/backups/now", AccessOperator, commitTimeout,
		Route{Summary: "Start a full backup", LogMessage: "backup requested", Console: true})
	// VerifyBackup starts a test restore of the latest backup, on the member that writes backups.
	VerifyBackup = post[BackupRequest, BackupResult]("/v1/backups/verify", AccessOperator, commitTimeout,
		Route{Summary: "Start a test restore", LogMessage: "test restore requested", Console: true})
)

// The routes for replication from an external MySQL server.
var (
	// GetFollowStatus returns the state of an import, without waiting for other nodes.
	GetFollowStatus = resource[FollowStatus]("/v1/follow", AccessViewer, statusTimeout,
		Route{Summary: "The state of an import"})
	// CheckFollow tests whether the leader can read the current end of a source server's binary
	// log. It changes nothing. The result uses only the field Problem, which says why the test has
	// failed.
	CheckFollow = post[FollowCheck, FollowStatus]("/v1/follow/check", AccessAdmin, changeTimeout,
		Route{Summary: "Test the leader's connection to a source server", LogMessage: "import check requested"})
	// StartFollow starts replication from a source server. It returns once the leader is reading
	// the source's binary log from the given position.
	StartFollow = post[FollowStart, FollowStatus]("/v1/follow/start", AccessAdmin, changeTimeout,
		Route{Summary: "Start replicating from a source server", LogMessage: "import requested"})
	// FinishFollow performs the cut-over, and returns when the cluster has a master that serves
	// clients.
	FinishFollow = post[FollowFinish, FollowResult]("/v1/follow/finish", AccessAdmin, 10*time.Minute,
		Route{Summary: "Perform the cut-over", LogMessage: "cut-over requested"})
	// ResumeFollow retries, skips or replaces the transaction at which an import is paused.
	ResumeFollow = post[FollowResume, FollowStatus]("/v1/follow/resume", AccessAdmin, changeTimeout,
		Route{Summary: "Continue a paused import", LogMessage: "import resumption requested"})
	// TrustFollow accepts another certificate of the source server, or changes the TLS mode.
	TrustFollow = post[FollowTrust, FollowStatus]("/v1/follow/trust", AccessAdmin, changeTimeout,
		Route{Summary: "Accept another certificate of the source server", LogMessage: "change of an import's TLS requested"})
	// AbortFollow stops replication and leaves the source server unchanged.
	AbortFollow = post[FollowAbort, FollowStatus]("/v1/follow/abort", AccessAdmin, 10*time.Minute,
		Route{Summary: "End an import", LogMessage: "import abort requested"})
	// SetFormerSource prepares a failback: it updates the stored description of the server that the
	// cluster was migrated from. It returns the result of the cut-over that ended the migration.
	SetFormerSource = post[FormerSource, FollowResult]("/v1/failback", AccessAdmin, changeTimeout,
		Route{Summary: "Describe the former source server for a failback", LogMessage: "failback requested"})
)

// The routes for encryption at rest.
var (
	// GetEncryption makes each member search for data that it stores without encryption.
	GetEncryption = resource[EncryptionReport]("/v1/encryption", AccessViewer, changeTimeout,
		Route{Summary: "What is not encrypted at rest"})
	// PreviewEncryption says what the conversion of all plain tables would need and break. It works before any member has keys.
	PreviewEncryption = resource[EncryptionPreview]("/v1/encryption/preview", AccessOperator, time.Hour,
		Route{Summary: "What encrypting the plain tables would need and break"})
	// EncryptTable copies a table, and blocks writes to it meanwhile. It does nothing if the table is not plain. It refuses
	// a table whose values could change, or for which a member lacks space.
	EncryptTable = post[EncryptRequest, EncryptResult]("/v1/encryption/convert", AccessAdmin, 24*time.Hour,
		Route{Summary: "Encrypt a table", LogMessage: "table encryption requested"})
	// RotateKeys rotates the keys of one member after the other.
	RotateKeys = post[RotateRequest, KeyRotation]("/v1/encryption/rotate", AccessAdmin, time.Hour,
		Route{Summary: "Rotate the keys for encryption at rest", LogMessage: "key rotation requested"})
)
