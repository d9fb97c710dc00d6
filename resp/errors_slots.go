package resp

// Replies to commands that cannot run in a cluster with several groups. Source: redis/src/cluster.c,
// db.c, script.c and sort.c (7.4), except for the last two.
const (
	ErrCrossSlot       Error = "CROSSSLOT Keys in request don't hash to the same slot"
	ErrClusterSwapDB   Error = "ERR SWAPDB is not allowed in cluster mode"
	ErrSortBySlot      Error = "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
	ErrSortGetSlot     Error = "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
	ErrScriptCrossSlot Error = "ERR Script attempted to access keys that do not hash to the same slot"
	ErrScriptNoSlot    Error = "ERR Script attempted to access a non local key in a cluster node: it must declare a key of the same slot"
	ErrScriptFlush     Error = "ERR This Redis command is not allowed from script in cluster mode"
	ErrScriptIndex     Error = "ERR a script cannot change search indexes, which all groups share"
)

// ErrSlotNotServed is the state machine's reply to a command whose slot it may not use now.
const ErrSlotNotServed Error = "CLUSTERDOWN Hash slot not served"

// ErrHomeDown rejects a command that needs the home group of a sharded cluster.
const ErrHomeDown Error = "CLUSTERDOWN This command needs the home group, which cannot be reached"
