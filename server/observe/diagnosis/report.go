// Package diagnosis turns the members' own reports into a verdict on the cluster, and findings that
// each name a cause and a next step. It is a pure function of its input and does no I/O; package
// inspect gathers the reports.
//
// The JSON form of these types is exchanged between nodes and served to clients, so fields may be
// added but not renamed.
package diagnosis

import (
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Verdict summarizes the state of the cluster.
type Verdict string

// The verdicts, from best to worst.
const (
	Healthy     Verdict = "healthy"
	Degraded    Verdict = "degraded"    // the cluster serves, but needs attention
	Unavailable Verdict = "unavailable" // the cluster cannot commit writes
)

// Severity is a finding's effect on the verdict.
type Severity string

// The severities, from worst to mildest.
const (
	Critical Severity = "critical" // makes the cluster unavailable
	Warning  Severity = "warning"  // makes the cluster degraded
	Notice   Severity = "notice"   // does not change the verdict
)

// A Report is one node's diagnosis of the cluster.
type Report struct {
	Verdict Verdict `json:"verdict"`
	// Tolerates is the number of further voters that may fail, whichever they are, while writes continue.
	// It is 0 if writes fail already.
	Tolerates int `json:"tolerated_failures"`
	// RejectsWrites is set if the log commits, but clients' writes are refused, as at maxmemory.
	RejectsWrites bool      `json:"rejects_writes,omitempty"`
	Findings      []Finding `json:"findings"` // most severe first
	Cluster
}

// Cluster is the input of a diagnosis.
type Cluster struct {
	Time     time.Time `json:"time"`
	Reporter string    `json:"reporter"` // the node that gathered the reports
	ID       string    `json:"cluster_id"`
	Version  uint64    `json:"cluster_version"`
	// Leader and Term are set by Diagnose. Leader is empty if there is none.
	Leader  string   `json:"leader"`
	Term    uint64   `json:"term"`
	Members []Member `json:"members"` // sorted by ID
	// NotRetired lists the members of a replaced cluster that do not know of the promotion yet.
	NotRetired []string `json:"not_retired,omitempty"`
	// History lists the points at which the cluster's history has branched, oldest first.
	History []Branch `json:"history,omitempty"`
	// Rivals lists the nodes that serve another cluster at the addresses of former members.
	Rivals []Rival `json:"rivals,omitempty"`
	// HotKey is the most accessed key, if any key was accessed recently.
	HotKey *HotKey `json:"-"`
	// HomeArchive is set in the other groups. Only the home group checks the archive as a whole.
	HomeArchive ArchiveCheck `json:"-"`
	// In a sharded cluster, the fields above describe the reporter's group.
	Sharding
}

// A Finding is one problem.
type Finding struct {
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"`
	Nodes    []string `json:"nodes,omitempty"` // empty if it concerns the whole cluster
	Group    string   `json:"group,omitempty"` // set if it concerns a group's part in a sharded cluster
	Cause    string   `json:"cause"`
	Next     string   `json:"next_step"`
	// Key is the quoted name of the key concerned. It is separate from Cause so that it can be kept
	// out of logs and /status.
	Key string `json:"key,omitempty"`
}

// IsClosedPort reports whether a member's address stands for a port that the member does not open, as
// one that was started like redis-server does with its Raft port.
func IsClosedPort(addr string) bool { return strings.HasSuffix(addr, ":0") }

// A Member is a node as the cluster's configuration lists it, together with its own report.
type Member struct {
	ID    string `json:"id"`
	Role  string `json:"role"` // an api.Role
	Voter bool   `json:"voter"`
	RESP  string `json:"resp"`
	HTTP  string `json:"http"`
	Raft  string `json:"raft"`
	// Suspended is set for a voter that may not vote until a leader has caught it up. Voter may then be false.
	Suspended bool `json:"suspended,omitempty"`
	// ForkIndex is the index at which a diverged member's log parts from the leader's, or 0 if it does not.
	ForkIndex uint64 `json:"fork_index,omitempty"`
	// Up reports whether any reporting member reaches the member, or is polled by it.
	Up bool `json:"up"`
	// Error is why the member's report did not arrive. SilentFor is set if the member is not up.
	Error     string  `json:"error,omitempty"`
	SilentFor float64 `json:"silent_seconds,omitempty"`
	Lag       uint64  `json:"lag"` // log entries behind the leader
	// Learner is set for a permanent learner. Its RecoveryPoint is nil if unknown.
	Learner       bool     `json:"learner,omitempty"`
	RecoveryPoint *float64 `json:"recovery_point_seconds,omitempty"`
	// Node is nil if the member did not answer, or runs a binary that sends no report.
	Node *Node `json:"node"`
}

// Node is what a member reports about itself.
type Node struct {
	Version string    `json:"version"` // of the binary
	Started time.Time `json:"started"`
	Role    string    `json:"role"`
	Term    uint64    `json:"term"`
	// KnownVersion is the newest cluster version that the binary supports, and RequiredVersion the one
	// that the data directory requires. Older binaries report neither.
	KnownVersion    uint64 `json:"known_version,omitempty"`
	RequiredVersion uint64 `json:"required_version,omitempty"`
	// LastIndex is the end of the node's log, and AppliedIndex that of its state.
	LastIndex    uint64 `json:"last_index"`
	AppliedIndex uint64 `json:"applied_index"`
	Loading      bool   `json:"loading"`
	Suspended    bool   `json:"suspended,omitempty"`  // see Member
	ForkIndex    uint64 `json:"fork_index,omitempty"` // see Member
	Priority     int64  `json:"leader_priority,omitempty"`
	// SlowEntry is how long the entry being applied has been running, if that is over a second.
	SlowEntry float64 `json:"slow_entry_seconds,omitempty"`
	// CommitsStalled and StuckVoters are described in api.Commits.
	CommitsStalled bool     `json:"commits_stalled,omitempty"`
	StuckVoters    []string `json:"stuck_voters,omitempty"`
	// InstallFailed is set if the node has stored nothing since it failed to install a leader's snapshot.
	InstallFailed bool `json:"snapshot_install_failed,omitempty"`
	// DownVoters lists the voters that do not respond, each with the size of the largest keyspace that it can load.
	DownVoters []api.DownVoter `json:"down_voters,omitempty"`
	// Links describes the node's connections to the other members, by their IDs.
	Links map[string]Link `json:"links"`

	// EncryptionKey is the ID of the key with which the node encrypts its files, if any.
	EncryptionKey string `json:"encryption_key,omitempty"`

	PartialScripts []PartialScript `json:"partial_scripts,omitempty"`

	// Access is nil if the node serves no data, or runs an older binary.
	Access *Access `json:"access,omitempty"`

	// Settings describes the cluster-wide settings and users that are configured or stored.
	Settings []Setting `json:"settings,omitempty"`
	// Overrides lists the node's configured values that the cluster overrides, and Ignored the Redis
	// settings that were changed but have no effect.
	Overrides []Override `json:"overridden_settings,omitempty"`
	Ignored   []string   `json:"ignored_settings,omitempty"`

	Disk    Disk    `json:"disk"`
	Memory  Memory  `json:"memory"`
	Clients Clients `json:"clients"`
	Load    Load    `json:"load"`
	Search  *Search `json:"search,omitempty"`
	// Tiering is nil without data tiering.
	Tiering *Tiering `json:"tiering,omitempty"`

	// Certificate is when the first of the node's certificates and CAs expires.
	Certificate     time.Time `json:"certificate_expiry,omitzero"`
	SnapshotFailing bool      `json:"snapshot_failing"`
	ImportOpen      bool      `json:"import_open"`
	Backup          *Backup   `json:"backup,omitempty"`
	AuditLog        *AuditLog `json:"audit_log,omitempty"`
	Archive         *Archive  `json:"archive,omitempty"`

	StalledReplicas []StalledReplica `json:"stalled_replicas,omitempty"`
}

// A Link is the connection from one member to another.
type Link struct {
	// Error is empty if the other member responds and accepts new connections.
	Error     string  `json:"error,omitempty"`
	RoundTrip float64 `json:"round_trip_ms"` // recent median; 0 if unknown
	// Inbound is set if the other member does not respond, but keeps polling this member.
	Inbound bool `json:"inbound,omitempty"`
}

// Disk describes the file system of the data directory.
type Disk struct {
	Free  int64 `json:"free_bytes"`
	Total int64 `json:"total_bytes"`
	// Reserve is the part of Free that writes may not use. Older binaries do not report it.
	Reserve int64 `json:"reserve_bytes,omitempty"`
	// Syncs is the number of recent log writes, from which the percentiles are computed.
	Syncs   int64   `json:"recent_syncs"`
	SyncP50 float64 `json:"sync_p50_ms"`
	SyncP99 float64 `json:"sync_p99_ms"`
	Low     bool    `json:"low"` // the reserve is in use, or inodes or a quota have run out
	Hung    bool    `json:"hung"`
	// HungColdIO is for how many seconds a read or write of a cold file has been hanging.
	HungColdIO float64 `json:"hung_cold_io_seconds,omitempty"`
	// Exhausted is set if the log has refused an entry for lack of space.
	Exhausted bool `json:"exhausted,omitempty"`
	// RejectsWrites is set if the node, as the leader, answers writes with MISCONF.
	RejectsWrites bool `json:"rejects_writes,omitempty"`
}

// Memory describes the node's memory use, in bytes.
type Memory struct {
	Data     int64  `json:"data_bytes"` // what maxmemory limits
	Resident int64  `json:"resident_bytes"`
	Max      int64  `json:"maxmemory"` // 0 means no limit
	Policy   string `json:"policy"`
	Keys     int64  `json:"keys"`
	// Limit is the memory of the node's cgroup or machine. If it is 0, the fields below are unknown.
	Limit int64 `json:"limit_bytes,omitempty"`
	// Room is how much more data fits. It is negative if the node is short of memory.
	Room int64 `json:"room_bytes,omitempty"`
	// SafeMax is the largest recommended maxmemory.
	SafeMax int64 `json:"safe_maxmemory,omitempty"`
	// CacheSize is the size of the data at which the limit makes a cache evict.
	CacheSize int64 `json:"cache_size_bytes,omitempty"`
	// Critical is set if memory is so short that a cache's writes are slowed.
	Critical bool `json:"critical,omitempty"`
	// LoadedScripts is the size of the scripts from SCRIPT LOAD, and MaxLoadedScripts its limit. Older binaries report neither.
	LoadedScripts    int64 `json:"loaded_scripts_bytes,omitempty"`
	MaxLoadedScripts int64 `json:"loaded_scripts_limit_bytes,omitempty"`
	// Usage is zero from older binaries.
	Usage api.MemoryUsage `json:"held_bytes,omitzero"`
}

// Clients counts client connections.
type Clients struct {
	Connected int64 `json:"connected"`
	Blocked   int64 `json:"blocked"`
	Max       int64 `json:"max"`
}

// Load describes the node's traffic in the last few seconds. Rates are per second.
type Load struct {
	Commands   float64 `json:"commands_per_second"`
	Errors     float64 `json:"errors_per_second"`
	OOM        float64 `json:"oom_per_second"`
	Evictions  float64 `json:"evictions_per_second"`
	LatencyP50 float64 `json:"latency_p50_ms"`
	LatencyP99 float64 `json:"latency_p99_ms"`
}

// Backup is the state of scheduled backups.
type Backup struct {
	Every   float64   `json:"every_seconds"`
	Last    time.Time `json:"last,omitzero"` // the newest backup that the node has seen
	Running bool      `json:"running"`
	Failing bool      `json:"failing"`
	// CredentialsError is why the last refresh of the S3 credentials failed. They may still be valid.
	CredentialsError string `json:"credentials_error,omitempty"`
}

// Archive is the state of continuous archiving.
type Archive struct {
	Index uint64    `json:"index"` // the last archived log index
	Last  time.Time `json:"last,omitzero"`
	// Lag is the age of the oldest change that the node has yet to archive.
	Lag   float64 `json:"lag_seconds"`
	Error string  `json:"error,omitempty"`
	ArchiveCheck
}

// A HotKey is a key and its access rate across the cluster.
type HotKey struct {
	Key   string  // quoted
	Rate  float64 // accesses per second
	Share float64 // of all key accesses, from 0 to 1
}

// A Code identifies a kind of finding. It labels the finding's metric and its runbook entry.
type Code string

// The codes of all findings.
const (
	NoQuorum     Code = "no-quorum"
	NoLeader     Code = "no-leader"
	NodeDown     Code = "node-down"
	NodeRemoved  Code = "node-removed"
	Partition    Code = "partition"
	Diverged     Code = "diverged"
	Lagging      Code = "lagging"
	SlowEntry    Code = "slow-entry"
	DiskHung     Code = "disk-hung"
	DiskSlow     Code = "disk-slow"
	DiskFull     Code = "disk-full"
	MemoryFull   Code = "maxmemory"
	MaxClients   Code = "maxclients"
	Hot          Code = "hot-key"
	Certificate  Code = "certificate"
	Snapshots    Code = "snapshot-failing"
	Backups      Code = "backup-failing"
	Archiving    Code = "archive-behind"
	ArchiveGap   Code = "archive-gap"
	ImportOpen   Code = "import-open"
	MixedVersion Code = "mixed-versions"
	FewVoters    Code = "few-voters"

	UsersDiffer  Code = "users-differ"
	UsersStale   Code = "users-stale"
	AuditLogLoss Code = "audit-log"

	SettingOverridden Code = "setting-overridden"
	SettingPending    Code = "setting-pending"
	SettingsDiffer    Code = "settings-differ"
	SettingIgnored    Code = "setting-ignored"

	GroupUnreachable Code = "group-unreachable"
	GroupInactive    Code = "group-inactive"
	MovesBlocked     Code = "moves-blocked"

	ScriptSeesOneGroup Code = "script-sees-one-group"

	RecoveryPoint Code = "recovery-point"
	LearnerMemory Code = "learner-memory"
	VoterMemory   Code = "voter-memory"

	UpgradePending Code = "upgrade-pending"

	LoadedScripts Code = "loaded-scripts"

	PartlyEncrypted Code = "partly-encrypted"

	SearchIndex Code = "search-index"

	ReplicaStalled Code = "replica-stalled"

	NodeRetired  Code = "node-retired"
	NotRetired   Code = "not-retired"
	TwoPrimaries Code = "two-primaries"
)

// Codes lists every code.
var Codes = []Code{
	LoadedScripts, UsersDiffer, UsersStale, SettingOverridden, SettingPending, SettingsDiffer, SettingIgnored, PartlyEncrypted, AuditLogLoss, SearchIndex,
	NoQuorum, NoLeader, NodeDown, NodeRemoved, Partition, Diverged, Lagging, SlowEntry, DiskHung, DiskSlow, DiskFull,
	MemoryFull, MaxClients, Hot, Certificate, Snapshots, Backups, Archiving, ArchiveGap, ImportOpen, MixedVersion, FewVoters,
	ScriptSeesOneGroup,
	GroupUnreachable, GroupInactive, MovesBlocked, RecoveryPoint, LearnerMemory, UpgradePending, NodeRetired, NotRetired,
	TwoPrimaries, ReplicaStalled, VoterMemory,
}
