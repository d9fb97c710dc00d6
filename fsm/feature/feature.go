// Package feature lists the cluster version that introduced each change to a stored format or to
// the effect of a logged command. Code gates on it with version >= feature.X.
//
// The cluster version is replicated state, so every replica sees the same version at each log
// index, and replicas stay identical while they run different binaries. It can rise once all members
// support the next version, and never falls. A released number must not change.
package feature

// First is the version that CLUSTER-INIT sets. Bootstrap raises it to Newest in the same entry.
const First = 1

// Access is the version that adds ACL users and join tokens.
const Access = 2

// Version 3.
const (
	Settings     = 3 // replicated cluster settings
	Streams      = 3 // the stream commands
	Dump         = 3 // DUMP and RESTORE
	ScaledExpiry = 3 // an entry removes more expired keys if it has many commands, or none
)

// Version 4.
const (
	WallClock     = 4 // entries carry wall-clock time in addition to the log's time
	Redis72       = 4 // replies and stored values follow Redis 7.2 instead of 7.0
	Chunks        = 4 // a large proposal is split across several entries
	CloneGuard    = 4 // each start of a node is registered, to detect copied data directories
	ReusedNodeIDs = 4 // a new data directory may take the ID of a former member
	VerbatimRules = 4 // ACL rules are stored as given, and may name commands that do not exist yet
)

// Version 5.
const (
	Blocking      = 5 // blocking commands wait in the state machine
	Eviction      = 5 // the leader evicts keys
	Notifications = 5 // the notify-keyspace-events setting
	PreciseSwap   = 5 // SWAPDB does not invalidate a watched key that exists in neither database
)

// Version 6.
const (
	Forwarding = 6 // followers forward proposals, and ask the leader for a read index
	Dedup      = 6 // sessions, idempotency keys and fencing tokens; entries name the user
)

// Import is the version that adds the import commands and can load data from Redis 8 and Valkey 9.
const Import = 7

// Version 8.
const (
	Budgets          = 8 // each entry has a budget for steps and for memory growth
	FullStepCosts    = 8 // commands charge steps for all their work
	ScriptLimits     = 8 // script limits are cluster settings
	ReloadableValues = 8 // XADD, RESTORE and geo searches store only values that a snapshot can reload
	FastDump         = 8 // DUMP of a long string favors speed over matching Redis's payload exactly
	QuorumGuard      = 8 // the leader checks the quorum before it removes a member
	RecordedVersion  = 8 // identity.json records the cluster version
)

// Version 9.
const (
	Redis88       = 9 // the commands, options and fixes of Redis 7.4 to 8.8 and Valkey 9.1, apart from streams
	StreamRefs    = 9 // the same for streams: reference modes, XNACK, CLAIM and idempotent XADD
	ClusterMemory = 9 // maxmemory and related limits are cluster settings
	ScriptAPI     = 9 // scripts have the server object, os.clock and INFO
	ScriptPublish = 9 // PUBLISH in a script reports whether there may be receivers

	ForwardedOrigin = 9 // a forwarded command carries its client's address and name
)

// Version 10.
const (
	SnapshotBlocks  = 10 // snapshots consist of blocks that can be decoded in parallel
	RepeatedStreams = 10 // XREADGROUP and other writes limit the work that repeating a key can cause
)

// Capacity is the version from which an entry records how much data the members have memory for, and
// copies of keys are checked against that.
const Capacity = 11

// Sharding is the version that adds groups, slot moves and the cross-slot setting.
const Sharding = 12

// LastAutomatic is the highest version that a cluster rises to by itself. Later versions wait until the
// operator finalizes the upgrade, so nodes can return to the previous binary until then.
const LastAutomatic = 12

// Slot moves in version 13.
const (
	MoveEdits    = 13 // a move sends the edits to a key that changes, instead of the whole key
	KeptCopies   = 13 // a source keeps the slots that it gave away, and hidden keys give way to clients' writes
	PackedTables = 13 // steps and messages hold slot tables in a compact form
	MoveOrigins  = 13 // the directory records where the slots of a change were
)

// Overlap is the version from which the leader may build an entry while earlier entries are in flight.
const Overlap = 13

// Promotion is the version from which learners can be promoted to a new cluster, and voters demoted.
const Promotion = 13

// EvictByModification is the version that adds the eviction policies allkeys-lrm and volatile-lrm.
const EvictByModification = 13

// Origins is the version from which an entry names the user and address behind an administrative command. It also adds
// the setting audit-scripts.
const Origins = 13

// Version 13.
const (
	AtomicLimits  = 13 // a transaction or script that exceeds a limit is rolled back as a whole
	ProvenArchive = 13 // raftkv restore refuses a time that the archive does not cover
	ExactLimits   = 13 // limits follow the work that a command really does
	WorkingMemory = 13 // the undo log and a command's temporary memory count against the capacity
	MoreDatabases = 13 // the setting databases
	Encryption    = 13 // files can be encrypted
	GroupSearch   = 13 // ACKED and DELREF visit only the consumer groups that may hold an entry, and are priced accordingly
	InlineSizes   = 13 // a small collection counts as the size of its record
)

// Redis 8.8's behavior in version 13.
const (
	RoundCursors  = 13 // scan cursors survive Lua's formatting of numbers
	ScriptStreams = 13 // XREAD and XREADGROUP with BLOCK return at once in a script
	JSONArrays    = 13 // scripts have cjson.decode_array_with_array_mt
	SubkeyEvents  = 13 // notify-keyspace-events accepts the letters o, c, a, S, T, I and V
	Regions       = 13 // the slot map marks learners in another region
)

// The features of Redis's modules in version 13.
const (
	Documents        = 13 // the JSON type
	Probabilistic    = 13 // Bloom and cuckoo filters, count-min sketches, top-k lists and t-digests
	Search           = 13 // the definitions of search indexes
	ModuleCategories = 13 // ACL rules may name the categories of these commands
)

// Promotions and access in version 14.
const (
	Timelines    = 14 // a cluster records the branch points of its history, and its duties survive a recovery
	SharedAccess = 14 // the users that a sharded cluster adopted from an ACL file follow that file
)

// Documents and search in version 14.
const (
	JSON810          = 14 // the JSON commands and paths follow RedisJSON 8.10
	FilterSettings   = 14 // the bf-* settings, and Bloom filters above 500 MiB
	SearchOptions    = 14 // more options, field types and languages in the definition of an index
	SearchCategories = 14 // the search commands have the ACL categories that they have in Redis
	Suggestions      = 14 // suggestion dictionaries
)

// Routing is the version from which a forwarding node serves the slots of every group. It also adds the value split
// of the setting cross-slot.
const Routing = 14

// KeyLocking is the version from which a script may declare the flag allow-key-locking, which has no effect.
const KeyLocking = 14

// HolderIndex is the version from which DELREF and ACKED index the consumer groups that they search in vain.
const HolderIndex = 14

// PlanChanges is the version from which a sharding step may hold the changes to the plan instead of the whole plan.
const PlanChanges = 14

// DeferredExpiry is the version from which a key that expires while its slot changes owners is not removed until
// the move has ended.
const DeferredExpiry = 14

// RestoredSettings is the version from which the effects of RESTORE include what the value took from the settings.
const RestoredSettings = 14

// TimeSeries is the version that adds the time series type.
const TimeSeries = 14

// ColdValues is the version from which nodes may keep values on disk. It adds the charges for using such values.
const ColdValues = 14

// ColdValuesOff is the version from which the cluster drops the charges of ColdValues once no member has data tiering.
// Dropping them needs its own version, because an older binary would never turn them on again.
const ColdValuesOff = 15

// SingleValues is the version from which a logged command that uses its values one at a time reserves memory only for
// the largest value, instead of for all of them.
const SingleValues = 15

// ShortFloats is the version from which RESTORE shortens the elements of a JSON array of rounded 32-bit floats.
const ShortFloats = 15

// RestoredReplies is the version from which an import can add the sessions and idempotency keys of a backup.
const RestoredReplies = 14

// ImportVersion is the version from which RAFT.IMPORT OPEN and LIST report the cluster version.
const ImportVersion = 14

// Chains is the version from which a blocking command that finds no data can stop its connection's later commands in the
// same entry. Such commands may then share an entry with others.
const Chains = 15

// ReservedMemory is the version from which a logged command reserves the memory for what it parses, for what it keeps
// outside the keyspace, and for the values that it may bring back from disk.
const ReservedMemory = 15

// Other changes in version 15.
const (
	ScriptReceivers = 15 // an entry records the receivers of its scripts' PUBLISH
	PacedExpiry     = 15 // an entry removes expired keys in proportion to the log time since the previous one
)

// Redis 8.10's behavior in version 15.
const (
	Redis810  = 15 // the core commands and options that Redis 8.10 adds
	Fixes810  = 15 // the results of core, JSON and probabilistic commands that Redis 8.10 corrects
	Series810 = 15 // the new and corrected time series commands, and distinct timestamps for samples added with *
	Search810 = 15 // the new languages and checks in the definition of an index
)

// Access and configuration in version 16.
const (
	ClusterSecret = 16 // the nodes of a cluster prove a shared secret to each other
	ConfigEdits   = 16 // an edit of a node's configuration changes the cluster's settings and users
	RuleNames812  = 16 // ACL rules may name every command and category of Redis 8.12 and Valkey 9.2
)
