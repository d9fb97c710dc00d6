package observer

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
)

// Notice describes an entry that ran a destructive command or changed the system state.
type Notice struct {
	Index         uint64
	Time          int64 // wall-clock time in Unix milliseconds; 0 before the first timestamp
	Flushes       []Flush
	Before, After *system.State
	Replayed      bool // an earlier process may have applied the entry; see Set.IsReplay
}

// Flush is a FLUSHALL, FLUSHDB or SWAPDB that took effect, a command that removed functions, or the start
// of the deletions of an import or of an index's documents.
type Flush struct {
	Text string
	// Args is the client's command, which may be a script or a prefix such as RAFT.ONCE.
	Args [][]byte
	// Position counts the entry's logged commands that precede the client's command or, inside a
	// transaction, the transaction. It is the same on every replica.
	Position int
}

// maxFlushes limits the Flushes of one entry, because a script can run them in a loop.
const maxFlushes = 16

// DeliverNotice runs the OnNotice callbacks, if the entry warrants it.
func (o *Set) DeliverNotice(n Notice) {
	if len(n.Flushes) == 0 && n.Before == n.After {
		return
	}
	shared := n // only this copy is allocated
	shared.Replayed = o.replayed(n.Index)
	for _, fn := range o.OnNotice {
		fn(&shared)
	}
}

// Progress follows an entry from command to command, and records its Flushes and Actions.
type Progress struct {
	// Proposal and Index locate the client's Command that is running.
	Proposal, Index int
	Command         *entry.Command
	Flushes         []Flush
	Actions         Actions

	batch *entry.Batch // nil if no callback wants the flushes
}

// NewProgress returns the Progress at the start of a batch.
func (o *Set) NewProgress(b *entry.Batch) Progress {
	p := Progress{Actions: Actions{enabled: o.OnActions != nil}}
	if len(o.OnNotice) > 0 {
		p.batch = b
	}
	return p
}

// NoteWrite records a write that has succeeded, if it is destructive or changes an index.
func (p *Progress) NoteWrite(c *dispatch.Command, t *keyspace.Txn, args [][]byte) {
	if c.Categories&spec.CatDangerous != 0 {
		p.noteDangerous(c, t, args)
	}
	if p.Actions.enabled && c.DefinesIndex() && len(args) > 1 {
		p.Actions.addWrite(p.Command, t, Action{Kind: IndexAction, Name: c.Name, Args: [][]byte{nil, bytes.Clone(args[1])}})
	}
}

func (p *Progress) noteDangerous(c *dispatch.Command, t *keyspace.Txn, args [][]byte) {
	text, a := c.Name, Action{Kind: FlushAction, Name: c.Name}
	switch c.Name {
	case "FLUSHALL":
	case "FLUSHDB":
		text += " of database " + strconv.Itoa(t.DB())
	case "SWAPDB":
		text += " " + string(args[1]) + " " + string(args[2])
		a.Args = [][]byte{nil, bytes.Clone(args[1]), bytes.Clone(args[2])} // a script reuses the memory of its arguments
	default:
		if c.DropsDocuments == nil || !c.DropsDocuments(t, args) {
			return
		}
		text = fmt.Sprintf("FT.DROPINDEX %.64q DD", args[1])
		a = Action{Kind: FlushAction, Name: "FT.DROPINDEX", Args: [][]byte{nil, bytes.Clone(args[1])}}
	}
	if t.Scripted {
		text += " in a script"
	}
	p.NoteFlush(text)
	p.Actions.addWrite(p.Command, t, a)
}

// NoteFunctions records a FUNCTION command that has changed existing libraries, if it is destructive.
func (p *Progress) NoteFunctions(c *dispatch.Command, args [][]byte) {
	switch {
	case c.Name == "FLUSH":
		p.NoteFlush("FUNCTION FLUSH")
	case c.Name == "DELETE":
		p.NoteFlush(fmt.Sprintf("FUNCTION DELETE %.64q", args[2]))
	case c.Name == "RESTORE" && dispatch.IsKeyword(args[len(args)-1], "FLUSH"):
		p.NoteFlush("FUNCTION RESTORE FLUSH")
	}
}

// NoteFlush records a Flush of the running command.
func (p *Progress) NoteFlush(text string) {
	if p.batch == nil || len(p.Flushes) == maxFlushes {
		return
	}
	f := Flush{Text: text, Args: p.Command.Args}
	for i := range p.batch.Proposals[:p.Proposal+1] {
		q := &p.batch.Proposals[i]
		for j := range q.Commands {
			if i == p.Proposal && (q.Atomic || q.System || j == p.Index) { // a chunked proposal is a system command
				break
			}
			if !q.Commands[j].Read {
				f.Position++
			}
		}
	}
	p.Flushes = append(p.Flushes, f)
}
