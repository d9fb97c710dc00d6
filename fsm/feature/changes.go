package feature

import (
	"fmt"
	"strings"
)

// changes lists what each version after LastAutomatic fixes or enables, for operators. Each text
// completes the sentence "Finalizing ...".
var changes = []struct {
	version uint64
	text    string
}{
	{AtomicLimits, "makes a transaction that exceeds a limit fail as a whole instead of in part"},
	{AtomicLimits, "enables the setting transaction-max-steps"},
	{EvictByModification, "lets CONFIG SET choose the lrm eviction policies"},
	{MoreDatabases, "allows more than 16 databases"},
	{Encryption, "allows encryption at rest"},
	{Promotion, "enables raftkv promote and raftkv failback"},
	{MoveEdits, "lets slots with large, busy keys move between groups"},
	{KeptCopies, "keeps moved slots for recoveries, and keeps unfinished moves from taking clients' memory"},
	{ProvenArchive, "makes raftkv restore refuse a time that the archive does not cover"},
	{MoveOrigins, "lists the finished moves of a change to the groups"},
	{ExactLimits, "bases limits on the work that a command really does"},
	{WorkingMemory, "counts the working memory of commands and scripts against the memory limit"},
	{GroupSearch, "speeds up the ACKED and DELREF options on streams with many consumer groups"},
	{Overlap, "shortens writes when the nodes are far apart"},
	{InlineSizes, "counts small collections at their real size, so that more of them fit in maxmemory"},
	{RoundCursors, "lets scripts convert scan cursors to numbers"},
	{ScriptStreams, "allows the BLOCK option of stream reads in scripts"},
	{JSONArrays, "adds cjson.decode_array_with_array_mt"},
	{SubkeyEvents, "enables the notification classes of Redis 8.8"},
	{Regions, "keeps clients away from the distant learners of other groups"},
	{Origins, "lets every node's audit log name the client behind a change"},
	{Documents, "enables JSON documents"},
	{Probabilistic, "enables Bloom filters and the other probabilistic types"},
	{Search, "enables search indexes"},
	{Timelines, "records where promotions, recoveries and restores branch the history, and keeps a promotion's duties through a recovery"},
	{RestoredReplies, "lets a restore into the running cluster add the backup's sessions and idempotency keys"},
	{ColdValues, "enables data tiering"},
	{SharedAccess, "makes the users of a sharded cluster follow edits to --aclfile"},
	{JSON810, "makes JSON commands and paths follow RedisJSON 8.10"},
	{FilterSettings, "enables the bf-* and cf-* settings, and Bloom filters above 500 MiB"},
	{SearchOptions, "enables PHONETIC, GEOSHAPE, SKIPINITIALSCAN and Chinese, and orders FT.DROPINDEX DD with other writes"},
	{SearchCategories, "gives the search commands the ACL categories that they have in Redis"},
	{Suggestions, "enables suggestion dictionaries"},
	{TimeSeries, "enables time series"},
	{Routing, "lets forwarding nodes serve the slots of every group"},
	{KeyLocking, "accepts the script flag allow-key-locking"},
	{ColdValuesOff, "lifts the limits of data tiering once no node has it"},
	{Chains, "speeds up pipelines with blocking commands that find data"},
	{ReservedMemory, "refuses the writes and scripts that could get a node killed for its memory, and lets hashes with field TTLs go cold"},
	{ScriptReceivers, "lets PUBLISH in a script count its receivers"},
	{PacedExpiry, "removes many keys that expire together sooner"},
	{Redis810, "enables the commands and corrections of Redis 8.10"},
	{ClusterSecret, "closes the Raft port to peers that have neither the cluster's secret nor an administrator's password"},
	{ConfigEdits, "makes an edit of a node's configuration override earlier CONFIG SET and ACL commands"},
}

// Changes lists what a cluster gains by rising from one version to another.
func Changes(from, to uint64) (texts []string) {
	for _, c := range changes {
		if from < c.version && c.version <= to {
			texts = append(texts, c.text)
		}
	}
	return texts
}

// Summary returns Changes as one sentence, without the period.
func Summary(from, to uint64) string {
	texts := Changes(from, to)
	if len(texts) == 0 { // this binary is older than the version
		return fmt.Sprint("Finalizing enables cluster version ", to)
	}
	return "Finalizing " + strings.Join(texts, "; ")
}

// Unavailable explains to a client that its request needs a higher cluster version. The text differs
// between binaries, so it must not reach the replicated state.
func Unavailable(needs, have uint64) string {
	if needs <= LastAutomatic {
		return fmt.Sprintf("this needs all nodes to run a version of raftkv that knows cluster version %d, and the cluster is at %d: upgrade the nodes that know less in RAFT.STATUS", needs, have)
	}
	return fmt.Sprintf("this needs cluster version %d, and the cluster is at %d: once all nodes run the new binary, finalize with raftkv upgrade; --dry-run lists the changes", needs, have)
}
