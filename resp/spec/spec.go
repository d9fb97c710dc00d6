// Package spec says what a command is: its name, syntax, keys, flags and docs.
// Arity, COMMAND's replies, key extraction, ACL categories and wrong-arity
// errors are derived from that and written nowhere else. It knows no handlers.
package spec

// Command declares one command or subcommand.
type Command struct {
	// Name is the upper-case name, for a subcommand only its own word ("KILL").
	Name string
	// Syntax is the argument part of the command's usage line in the notation of
	// Redis's documentation: words in capitals are tokens, others are values,
	// [x] is optional, "x [x ...]" repeats, | separates alternatives. The arity
	// and the arguments of COMMAND DOCS are derived from it.
	Syntax string
	// Arity overrides the arity derived from Syntax, for commands whose arity in Redis's
	// table is different. 0 means: derive it.
	Arity int
	Group Group
	Keys  []KeySpec
	Flags Flags
	// Categories are ACL categories besides those that follow from Group, Flags and the
	// kind of handler.
	Categories Categories
	// Tips are COMMAND INFO's tips ("request_policy:all_shards").
	Tips []string
	// Since is the Redis version that introduced the command ("1.0.0"). Cost is its
	// complexity ("O(1)"), Summary one sentence in our own words.
	Since, Cost, Summary string
	// Deprecated, if not empty, is "since version; replacement" for COMMAND DOCS.
	Deprecated string
	// Unavailable marks a command that is declared only to return an error that names an
	// alternative.
	Unavailable bool
	// Differs marks a command whose behaviour differs from Redis's in a way that an application
	// may notice. raftkv import --check reports these.
	Differs bool
	// NoGroupCategory says that the ACL category of Group does not apply. Redis's own
	// table leaves it out for a few commands.
	NoGroupCategory bool
	// Unmarked says that COMMAND calls it neither "write" nor "readonly", whatever its Kind:
	// what a script does is not known before.
	Unmarked bool
	// BlockNames are pairs of names for a block or a token: the one that follows from
	// Syntax, and the one in Redis's own table, which COMMAND DOCS shows.
	BlockNames [][2]string
	// CallFlags is for a command that has a key with VariableFlags. It returns the flags
	// of this key in one call. args are the words of the call.
	CallFlags func(args [][]byte) KeyFlags
	// CallKeys is for a command whose key specifications do not find all keys: they are
	// Unknown, or the Keyword may also be another argument or be given twice. It returns
	// all keys of one call, or none if the specifications do. args are the words of the
	// call. These must be the keys that the handler uses, because the ACL checks them.
	CallKeys func(args [][]byte) []KeyPos
	// CallPattern returns the position of the first option that makes a call read keys
	// whose names come from the data (SORT's BY and GET), 0 if there is none. nil means
	// that the command has no such option.
	CallPattern func(args [][]byte) int
	// Words is set for a prefix: so many words, with its name, come before the command that it runs.
	Words int
	// Prefix and Inner are set in the declaration of such a call (see Prefixed).
	Prefix, Inner *Command
	// Kind says whether the command reads or writes keys. The table that joins
	// declarations and handlers sets it.
	Kind Kind
	// Container is the parent's name if this is a subcommand.
	Container string
	// ID is a number that follows from the full name, so it is the same in every program.
	// Resolve sets it. No two commands have the same one.
	ID uint32
	// Subcommands are those of a container (CLIENT, CONFIG, COMMAND ...).
	Subcommands []Command
}

// Kind says what a command does with keys. It follows from the field of the declaration
// that holds the handler.
type Kind uint8

const (
	// Session commands touch no keys: they belong to the connection or the server.
	Session Kind = iota
	// Read commands do not change the keyspace ("readonly" in COMMAND).
	Read
	// Write commands go through the log ("write" in COMMAND).
	Write
)

// Group is Redis's command group; COMMAND DOCS shows it.
type Group string

// The groups: Redis's and one of our own.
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
	// RaftGroup holds what Redis does not have: RAFT.*.
	RaftGroup Group = "raft"
)

// Flags are the command flags of COMMAND INFO, except "write", "readonly" and
// "movablekeys", which are derived.
type Flags uint32

// The flags, each with the name that COMMAND INFO gives it in lower case.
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

// KeyFlags say what a command does with a key: Redis's key specification flags.
type KeyFlags uint16

// Each key has one of RW (read and write), RO (read only), OW (overwrite) and RM
// (remove). Access, Update, Insert and Delete say what happens to the user's data. NotKey
// is not a key but is routed like one. Incomplete finds only some of the keys.
// VariableFlags depend on the arguments (see Command.CallFlags).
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

// KeySpec says where the keys are among the arguments, as Redis's key specifications do.
// The search begins at Index, or after Keyword, which is searched from StartFrom. From
// there the keys are a range (Last, Step, Limit), or with KeyCount their number is given
// by the argument at CountAt.
type KeySpec struct {
	Flags     KeyFlags
	Notes     string
	Index     int    // begin search: this argument (the command's name is 0)
	Keyword   string // begin search: the argument after this word, if not empty
	StartFrom int    // where the search for Keyword starts; if negative, from the end backwards
	Last      int    // range: last key, relative to the first; -1: the last argument, -2: the last but one
	Step      int    // range: distance between keys
	Limit     int    // range with Last -1: 2 means the first half of the rest, and so on; 0: no limit
	KeyCount  bool   // find keys by count
	CountAt   int    // with KeyCount: the position of the count, relative to the beginning
	FirstKey  int    // with KeyCount: the position of the first key, relative to the beginning
	Unknown   bool   // this notation cannot say where the keys are
	// Options, with Unknown, are the words that come before such keys or key patterns,
	// for COMMAND DOCS.
	Options []string
}

// OneKey is a single key as first argument.
func OneKey(f KeyFlags) []KeySpec { return []KeySpec{KeyAt(1, f)} }

// AllKeys are keys from the first argument to the last.
func AllKeys(f KeyFlags) []KeySpec { return []KeySpec{{Flags: f, Index: 1, Last: -1, Step: 1}} }

// KeyAt is a single key at one position, for commands whose keys differ in flags.
func KeyAt(index int, f KeyFlags) KeySpec { return KeySpec{Flags: f, Index: index, Step: 1} }

// Categories are ACL categories.
type Categories uint32

// The categories, in the order in which COMMAND INFO lists them.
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
)
