// Package spec declares commands: their names, syntax, keys, flags and documentation. Arity,
// COMMAND replies, key extraction and ACL categories are all derived from the declaration. The
// package knows nothing about handlers.
package spec

// Command declares one command or subcommand.
type Command struct {
	// Name is the upper-case name. For a subcommand it omits the container, as in "KILL".
	Name string
	// Syntax is the usage line after the name, in the notation of the Redis documentation:
	// upper-case words are tokens and others are values, [x] is optional, "x [x ...]" repeats, and
	// | separates alternatives. The arity and the COMMAND DOCS arguments are derived from it.
	Syntax string
	// Arity, if non-zero, overrides the arity derived from Syntax to match Redis.
	Arity int
	Group Group
	Keys  []KeySpec
	Flags Flags
	// Categories lists ACL categories beyond those implied by Group, Flags and Kind.
	Categories Categories
	// Recategorized, if set, replaces all of the command's ACL categories from a cluster version on.
	Recategorized Recategorization
	// Tips holds the COMMAND INFO tips, such as "request_policy:all_shards".
	Tips []string
	// Since is the Redis version that introduced the command, Cost its time complexity, and Summary
	// a one-sentence description that is not copied from Redis.
	Since, Cost, Summary string
	// Deprecated, if not empty, is "since version; replacement" for COMMAND DOCS.
	Deprecated string
	// Unavailable marks a command that only returns an error suggesting an alternative.
	Unavailable bool
	// Differs marks a command that behaves observably differently from Redis. raftkv import --check
	// reports these commands.
	Differs bool
	// NotInValkey marks a module's write command that Valkey's version of the module lacks, so that it cannot be
	// sent to a Valkey replica.
	NotInValkey bool
	// SplitsByKey marks a write command whose arguments are groups of Keys[0].Step words, each starting with a key.
	// One call per group has the same effect, so an import into several groups may split the command.
	SplitsByKey bool
	// Reach is the part of a sharded cluster that the command concerns.
	Reach Reach
	// Runs is set for a command that runs a script.
	Runs ScriptRef
	// NoGroupCategory omits the ACL category implied by Group, as Redis does for a few commands.
	NoGroupCategory bool
	// Unmarked omits the "write" and "readonly" flags regardless of Kind. It is for scripts, whose
	// effects are not known in advance.
	Unmarked bool
	// Prepared marks a data command that needs work on the client's node before it runs. The server
	// must declare that work as a session.Preparation, unless FieldsetAt is set.
	Prepared bool
	// FieldsetAt is the position of an argument that names a fieldset of the connection or script, or 0. The handler
	// gets the fields in its place; see package fieldset. Such a command must be Prepared.
	FieldsetAt int
	// Purges marks a command, other than a flush, that may delete keys that it does not name. The
	// timeline and the audit log report who ran it.
	Purges bool
	// ChecksPrefixes marks a data command whose user's permissions must reach the state machine,
	// which may check them against stored key prefixes, or against the keys that it finds.
	ChecksPrefixes bool
	// UsesArrival marks a write whose effect may depend on its arrival time. The log entry then carries that time.
	UsesArrival bool
	// ModuleFrom is the cluster version that introduced the command's module, if it came after the first modules.
	ModuleFrom uint64
	// AwaitsFirstKey marks a blocking command that does not wait for its other keys.
	AwaitsFirstKey bool
	// EndsOnDeletion marks a blocking command whose wait ends when one of its keys is deleted.
	EndsOnDeletion bool
	// ReturnsValue marks a write command whose reply is its key's whole value.
	ReturnsValue bool
	// PausedAsWrite marks a read that CLIENT PAUSE WRITE holds, because Redis may propagate it.
	PausedAsWrite bool
	// Overwrites, if set, reports whether a call writes its keys whatever they hold. It may report
	// false when in doubt.
	Overwrites func(args [][]byte) bool
	// AlwaysModifies marks a command with one key, the first argument, which gets a new version unless the command fails.
	AlwaysModifies bool
	// BlockNames renames blocks and tokens in COMMAND DOCS. Each pair is the name derived from
	// Syntax and the name that Redis uses.
	BlockNames [][2]string
	// CallFlags returns, for one call, the flags of a key declared with VariableFlags.
	CallFlags func(args [][]byte) KeyFlags
	// CallKeys locates the keys of one call when the key specifications cannot, because they are
	// Unknown or their Keyword is ambiguous or may repeat. An empty result falls back to the
	// specifications. The keys must be exactly those that the handler uses, because ACL checks rely
	// on them.
	CallKeys func(args [][]byte) []KeyPos
	// CallPattern, if set, returns the position of the first option that reads keys whose names
	// come from stored data (SORT's BY and GET), or 0 if there is none.
	CallPattern func(args [][]byte) int
	// Words is set for a prefix command, such as RAFT.ONCE, that wraps another command. It is the
	// number of words, including the name, that precede the inner command.
	Words int
	// Prefix and Inner are set in declarations returned by Prefixed.
	Prefix, Inner *Command
	// Kind is set by the table that pairs declarations with handlers.
	Kind Kind
	// Container is the parent's name, for a subcommand.
	Container string
	// ID is a unique hash of the full name, stable across versions. Resolve sets it.
	ID uint32
	// Subcommands is set for a container command, such as CLIENT or CONFIG.
	Subcommands []Command
}

// Kind classifies a command by its access to the keyspace. It is derived from the type of the
// command's handler.
type Kind uint8

const (
	// Session commands act on the connection or the server, not on keys.
	Session Kind = iota
	// Read commands do not change the keyspace ("readonly" in COMMAND).
	Read
	// Write commands go through the log ("write" in COMMAND).
	Write
)

// Group is a command's group in COMMAND DOCS.
type Group string

// Command groups.
const (
	Bitmap       Group = "bitmap"
	Cluster      Group = "cluster"
	Connection   Group = "connection"
	Generic      Group = "generic"
	Geo          Group = "geo"
	Hash         Group = "hash"
	HyperLogLog  Group = "hyperloglog"
	List         Group = "list"
	PubSubGroup  Group = "pubsub"
	Scripting    Group = "scripting"
	SetGroup     Group = "set"
	SortedSet    Group = "sorted-set"
	Server       Group = "server"
	Stream       Group = "stream"
	String       Group = "string"
	Transactions Group = "transactions"
	// RaftGroup holds the RAFT.* commands, which Redis does not have.
	RaftGroup Group = "raft"
)

// Groups of the commands that Redis implements in modules; see Group.Module. As in Redis, their
// flags imply no ACL category: a command is in @fast or @slow only if it declares so.
const (
	JSON    Group = "json"
	Bloom   Group = "bf"
	Cuckoo  Group = "cf"
	CMS     Group = "cms"
	TopK    Group = "topk"
	TDigest Group = "tdigest"
	Search  Group = "search"

	TimeSeries Group = "timeseries"
)

// Flags are the command flags of COMMAND INFO, except "write", "readonly", "movablekeys" and
// "script_runner", which are derived.
type Flags uint32

// Command flags; flagNames has their COMMAND INFO names.
const (
	DenyOOM Flags = 1 << iota
	Admin
	PubSub
	NoScript
	Blocking
	Loading
	Stale
	SkipMonitor
	SkipSlowlog
	Asking
	Fast
	NoAuth
	MayReplicate
	NoMandatoryKeys
	NoAsyncLoading
	NoMulti
	AllowBusy
)

// KeyFlags are Redis's key specification flags, which describe how a command uses a key.
type KeyFlags uint16

// Each key has exactly one of RW (read-write), RO (read-only), OW (overwrite) and RM (remove).
// Access, Update, Insert and Delete describe the effect on user data. NotKey marks an argument that
// is only routed like a key. Incomplete marks a specification that may miss keys. VariableFlags
// means the flags depend on the arguments; see Command.CallFlags.
const (
	RW KeyFlags = 1 << iota
	RO
	OW
	RM
	Access
	Update
	Insert
	Delete
	NotKey
	Incomplete
	VariableFlags
)

// KeySpec is a Redis key specification, which locates keys among the arguments. The search begins
// at Index, or after Keyword. From there the keys are either a range (Last, Step, Limit) or, with
// KeyCount, counted by the argument at CountAt.
type KeySpec struct {
	Flags     KeyFlags
	Notes     string
	Index     int    // begin search: position, where the command name is 0
	Keyword   string // begin search: if set, start after this keyword
	StartFrom int    // where to start looking for Keyword; if negative, search backward from the end
	Last      int    // range: last key relative to the first; if negative, relative to the end
	Step      int    // range: distance between keys
	Limit     int    // range with Last == -1: use only 1/Limit of the remaining arguments; 0 for all
	KeyCount  bool   // an argument gives the number of keys
	CountAt   int    // with KeyCount: offset of the count from the search start
	FirstKey  int    // with KeyCount: offset of the first key from the search start
	Unknown   bool   // the keys cannot be described in this notation
	// Options lists, for an Unknown specification, the keywords that precede its keys or key
	// patterns in COMMAND DOCS.
	Options []string
}

// OneKey declares that the first argument is the only key.
func OneKey(f KeyFlags) []KeySpec { return []KeySpec{KeyAt(1, f)} }

// AllKeys declares that all arguments are keys.
func AllKeys(f KeyFlags) []KeySpec { return []KeySpec{{Flags: f, Index: 1, Last: -1, Step: 1}} }

// KeyAt declares a single key at the given position.
func KeyAt(index int, f KeyFlags) KeySpec { return KeySpec{Flags: f, Index: index, Step: 1} }

// Categories is a set of ACL categories.
type Categories uint32

// ACL categories, in COMMAND INFO order.
const (
	CatKeyspace Categories = 1 << iota
	CatRead
	CatWrite
	CatSet
	CatSortedSet
	CatList
	CatHash
	CatString
	CatBitmap
	CatHyperLogLog
	CatGeo
	CatStream
	CatPubSub
	CatAdmin
	CatFast
	CatSlow
	CatBlocking
	CatDangerous
	CatConnection
	CatTransaction
	CatScripting
	CatJSON
	CatBloom
	CatCuckoo
	CatCMS
	CatTopK
	CatTDigest
	CatSearch
	CatTimeSeries
)

// A Recategorization holds the ACL categories that a command has from the cluster version From on. A rule that denies
// one of its former categories still denies the command, so that an upgrade lifts no denial.
type Recategorization struct {
	From       uint64
	Categories Categories
}

// ModuleCategories are the categories that Redis's modules add.
const ModuleCategories = CatJSON | CatBloom | CatCuckoo | CatCMS | CatTopK | CatTDigest | CatSearch | CatTimeSeries
