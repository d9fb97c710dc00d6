// Package entry defines the contents and encoding of a Raft log entry: a Batch of proposals, with
// the time and random seed that make applying it deterministic. It does not interpret the commands.
package entry

import "github.com/raftkv/raftkv/fsm/feature"

// The bounds of the number of databases. Every cluster has the base databases, and a setting adds more.
const (
	BaseDatabases = 16
	MaxDatabases  = 1 << 16
)

// Batch is one log entry.
type Batch struct {
	// Version is the cluster version at the node that wrote the entry, and determines its encoding.
	// A binary that does not support the version must stop. Command behavior depends on the cluster
	// version in the replicated state, not on this field.
	Version uint16
	// ID is random. It lets the proposer recognize its batch when it is applied, and seeds all
	// random numbers in the batch.
	ID uint64
	// Now is the leader's log time when it created the entry, in Unix milliseconds.
	Now int64
	// WallOffset is the leader's wall-clock time minus Now, in milliseconds. It is not encoded
	// below feature.WallClock.
	WallOffset int64
	// Subscribers is set unless the leader knew that no node had a pub/sub subscriber. It is not encoded
	// below feature.ScriptPublish.
	Subscribers bool
	// Receivers holds the subscriber counts of the channels that the entry's scripts may publish to, sorted by hash;
	// see ReceiversOf. It is not encoded below feature.ScriptReceivers.
	Receivers []Receivers
	// Budget limits the cost of applying the entry.
	Budget    Limits
	Proposals []Proposal
}

// MayHaveSubscribers returns false only if the entry records that there were no subscribers.
func (b *Batch) MayHaveSubscribers() bool { return b.Subscribers || b.Version < feature.ScriptPublish }

// Proposal is a sequence of commands that one connection submits together.
type Proposal struct {
	// DB is the default database of the commands.
	DB int
	// Atomic marks an EXEC. Its reply is one array, and nothing runs if a watched key has changed.
	Atomic bool
	// System marks commands on cluster metadata, such as members and settings. Clients cannot send
	// them.
	System bool
	// Waits marks a single blocking command. If the command finds no data, it stays blocked while
	// the rest of the entry is applied, and gets no reply if it is still blocked at the end. Waits
	// is ignored below feature.Blocking.
	Waits bool
	// Blocked marks a command that was already waiting before this entry. It runs only
	// after another command signals one of its keys. In a chain, Blocked means that clients outside the
	// entry are blocked on the keys and come first, so the chain stops at the first blocking command.
	Blocked bool
	// Chain, if not 0, is a random number that links consecutive proposals of one connection, none of which is
	// Atomic. A chain stops at its first logged command that must block or whose slot is not served. That command
	// and the rest of the chain get Unserved. Chain is ignored and not encoded below feature.Chains.
	Chain uint64
	// Ticket is set if a follower forwarded the proposal. It is not encoded below
	// feature.Forwarding.
	Ticket   Ticket
	Watches  []Watch
	Commands []Command
	// Whole is set on the last chunk of a large proposal, and points to the unsplit proposal. It is
	// not encoded.
	Whole *Proposal
	// Between, if set, is called with the index of each command of an EXEC that takes effect, and then with their
	// number, in order with the messages of its scripts. It must not block or call the Machine. It is not encoded.
	Between func(next int)
	// Client is the ID of the submitting connection. It is not encoded.
	Client int64
}

// Ticket lets a follower recognize its proposal in the log. The zero value means no ticket.
type Ticket struct {
	// Term is the term of the leader that the proposal was sent to. The proposal is ignored in any
	// other term, so the follower may safely resend it once a later term begins.
	Term uint64
	// Number is unique across all nodes.
	Number uint64
}

// Watch is a watched key and its version at the time of WATCH.
type Watch struct {
	DB      int
	Key     []byte
	Version uint64
}

// Command is one command. Args[0] is its name.
type Command struct {
	Args [][]byte
	// Read marks a read-only command. It is not encoded: only the proposing node runs it, in order
	// with the other commands.
	Read bool
	// HasOwnDB is set if the command runs in OwnDB instead of the proposal's database, which
	// happens after a SELECT inside a transaction.
	HasOwnDB bool
	// Proto, if not 0, is the RESP version for this and later replies. It is set after a HELLO
	// inside a transaction. It is not encoded.
	Proto uint8
	// Overtaken is set by the Machine if later entries were applied while the command ran as a read.
	// It is set only for commands that have a Caller, and is not encoded.
	Overtaken bool
	// RolledBack is set by a Machine that writes the reply if a limit left the command without effect.
	// It is not encoded.
	RolledBack bool
	// ScriptError is set by the Machine if a script has failed with an error of its own, or if RAFT.ONCE repeats the
	// reply of a script. The script may have written, whatever the error's text says. It is not encoded.
	ScriptError bool
	// SawOOM is set by the Machine if it has refused a command of the script for lack of memory. It is not encoded.
	SawOOM bool
	// Unserved is set by the Machine if the command had no effect because its slot is moving or belongs
	// to another group, or because its chain has stopped. A transaction has it on its first command. It is not encoded.
	Unserved bool
	// Postponed is set by the Machine if it did not run or retry a blocking command, because the entry had reached one
	// of its limits. It is not encoded.
	Postponed bool
	// Position is the command's place among its client's pending commands, from 1, or 0 if the client
	// does not need it. The Machine copies it to the command's events. It is not encoded.
	Position uint16
	OwnDB    int32
	// Took is the command's run time on the proposing node in microseconds, or 0 if it was too
	// short to measure. The Machine sets it. It is not encoded.
	Took uint32
	// Caller is set for scripts, for commands that use a user's sessions, and for commands that have an Origin or
	// an arrival time.
	Caller *Caller
}

// Caller describes the client that sent a command. It is immutable, so commands may share it.
type Caller struct {
	// User identifies the owner of sessions and idempotency keys. It is not encoded below
	// feature.Dedup.
	User []byte
	// Permissions is the user's ACL, as encoded by package permission. Empty means unrestricted.
	Permissions []byte
	// Origin is set for commands that the audit log may report. It never affects the state or the reply, and is not
	// encoded below feature.Origins.
	Origin *Origin
	// Arrived is when the command reached its node, in Unix milliseconds on that node's wall clock, or 0. It is set for
	// commands that may use it, and must be 0 below feature.Series810.
	Arrived int64
	// Full is set if the keyspace exceeds maxmemory on the leader and nothing can be evicted. In
	// that case the script must not run commands that need memory.
	Full bool
	// Abort fails the command, or rolls a script back at its first command. Recovery sets it to reproduce
	// Command.RolledBack. It is not encoded.
	Abort bool
	// Observer, if set, receives the script's activity. It is not encoded.
	Observer Observer
	// Cost is the script's expected run time in microseconds. It is not encoded.
	Cost uint32
}

// Origin identifies the client that asked for a change.
type Origin struct{ User, Address string }

// Observer receives a script's activity. Its methods must not block, call the Machine or retain
// args.
type Observer interface {
	// Ran reports a finished command. db is the database selected afterwards, failure is the error
	// text or "", and took is the run time in microseconds (see Command.Took).
	Ran(db int, args [][]byte, failure string, took uint32)
	// Refused reports a command that the user's ACL denied.
	Refused(args [][]byte)
	// Logged reports a redis.log line. The levels are 0 debug, 1 verbose, 2 notice and 3 warning.
	Logged(level int, text string)
	// Published reports a message that the script published. It is called after the script ends,
	// and not at all if the script was rolled back.
	Published(shard bool, channel, payload []byte)
}

// Origin returns the command's origin, or nil.
func (c *Command) Origin() *Origin {
	if c.Caller == nil {
		return nil
	}
	return c.Caller.Origin
}

// In makes the command run in db instead of the proposal's database.
func (c *Command) In(db int) { c.HasOwnDB, c.OwnDB = true, int32(db) }

// Unserved reports whether any command has Unserved set.
func (p *Proposal) Unserved() bool {
	for i := range p.Commands {
		if p.Commands[i].Unserved {
			return true
		}
	}
	return false
}

// DBOf returns the database of command i.
func (p *Proposal) DBOf(i int) int {
	if c := &p.Commands[i]; c.HasOwnDB {
		return int(c.OwnDB)
	}
	return p.DB
}
