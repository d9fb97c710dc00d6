// Package entry is the binary form of one Raft log entry: a Batch of proposals. It also
// has a time and a seed, so that the result of applying it depends on nothing else. The
// package does not know what the commands mean.
package entry

// Batch is one log entry.
type Batch struct {
	// Version is the cluster version of the node that wrote the entry. A program that
	// does not know this version stops. What commands do is decided by the version in the
	// state, not by this one.
	Version uint16
	// ID lets the proposer recognize its own batch when it is applied. It is random, and
	// also the seed of all random numbers in the batch.
	ID uint64
	// Now is the leader's clock when it made the entry, in Unix milliseconds.
	Now int64
	// Ahead is how far the leader's wall clock was ahead of Now, in milliseconds. Entries
	// below feature.WallClock do not have it.
	Ahead int64
	// Budget limits the cost of applying the entry.
	Budget    Budget
	Proposals []Proposal
}

// Proposal is what one connection proposes at once: one or more commands, in order.
type Proposal struct {
	// DB is the database of all commands that do not name their own.
	DB int
	// Atomic marks an EXEC. Its reply is one array, and nothing runs unless every watched
	// key still has its version.
	Atomic bool
	// System marks commands for the replicated state that is not keys, such as members
	// and settings. No client can send them.
	System bool
	// Waits marks a blocking command that waits for the rest of the entry if it finds nothing.
	// Then it is the only one. If it has found nothing at the end, it has no reply. Below
	// feature.Blocking it does not wait.
	Waits bool
	// Later marks a Waits that found nothing when it came, in an earlier entry or without one. It
	// does not run at its own place, but only after a command that brings something for it.
	Later bool
	// Ticket is set if a follower has forwarded the proposal. Below feature.Forwarding it is left out.
	Ticket   Ticket
	Watches  []Watch
	Commands []Command
	// Whole is set in the last piece of a large proposal: it is that proposal. Only the
	// proposing node has it: it is not in the binary form.
	Whole *Proposal
	// Between, if set, is called in an EXEC that runs: before each command, with its number, and
	// after the last one. It must not wait, nor call the Machine. Only the proposing node has
	// it, too.
	Between func(next int)
	// Client is the connection that asked. It is for the node that proposed, and left out of
	// the binary form.
	Client int64
}

// Ticket lets a follower recognize its proposal in the log. The zero value is none.
type Ticket struct {
	// Term is that of the leader that it was sent to. In an entry of another term the proposal
	// does nothing. So once a later term has begun, the follower may send it again.
	Term uint64
	// Number is different for each proposal of all nodes.
	Number uint64
}

// Watch is a watched key and the version that it had at WATCH.
type Watch struct {
	DB      int
	Key     []byte
	Version uint64
}

// Command is a command's arguments, its name first.
type Command struct {
	Args [][]byte
	// Read marks a command that changes nothing. It runs only on the node that proposed
	// it, in its place among the others, for its reply. It is not in the binary form.
	Read bool
	// Elsewhere says that the command runs in OwnDB and not in the proposal's database,
	// because a SELECT came before it in its transaction.
	Elsewhere bool
	// Proto, if not 0, is the RESP version from this reply of the proposal on, because a
	// HELLO came before it in its transaction. Only the proposing node has it: it is not
	// in the binary form.
	Proto uint8
	// OwnDB is the command's database if Elsewhere is set.
	OwnDB int32
	// Took is how many microseconds the command ran on the proposing node, 0 if that was not
	// measured because it is short. The Machine sets it. It is not in the binary form.
	Took uint32
	// Caller is set for a command that runs a script, or that belongs to a user's session.
	Caller *Caller
}

// Caller is what a command has to know of who called it. It never changes, so commands may share
// one.
type Caller struct {
	// User tells the owners of sessions and idempotency keys apart. Below feature.Dedup it is
	// left out.
	User []byte
	// Rights are what the user may do, in the form of package rights. Empty: everything.
	Rights []byte
	// Full says that the keyspace is larger than maxmemory on the leader, which cannot evict
	// keys: then the script may not run commands that make it larger.
	Full bool
	// Witness is told what the script does, if it is set. Only the proposing node has it and
	// Cost: they are not in the binary form.
	Witness Witness
	// Cost is how many microseconds the script is expected to take.
	Cost uint32
}

// Witness is told what a script does. It must not wait, nor call the Machine, nor keep args.
type Witness interface {
	// Ran is told of a command that has run. db is the script's database after it, failure the
	// text of its error or empty, and took as in Command.
	Ran(db int, args [][]byte, failure string, took uint32)
	// Refused is told of a command that the user may not run.
	Refused(args [][]byte)
	// Logged is told of a line for the log. The levels are Redis's: 0 debug, 1 verbose, 2
	// notice, 3 warning.
	Logged(level int, text string)
	// Published is told of the script's messages when it has ended, unless it was undone.
	Published(shard bool, channel, payload []byte)
}

// In makes the command run in a database of its own.
func (c *Command) In(db int) { c.Elsewhere, c.OwnDB = true, int32(db) }

// DBOf returns the database of command i.
func (p *Proposal) DBOf(i int) int {
	if c := &p.Commands[i]; c.Elsewhere {
		return int(c.OwnDB)
	}
	return p.DB
}
