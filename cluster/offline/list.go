package offline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
)

// ListOptions selects what List prints.
type ListOptions struct {
	From, To uint64 // inclusive; 0 means no bound
	Detail   describe.Detail
	Keys     *keyring.Keyring
}

// List prints a stopped node's log, one command per line, without applying or modifying it.
func List(out io.Writer, dir string, o ListOptions) error {
	release, err := datadir.LockShared(dir)
	if err != nil {
		return err
	}
	defer release()
	logs, newest, err := openLog(dir, logstore.WithKeys(o.Keys))
	if err != nil {
		return err
	}
	defer logs.Close()
	p := &printer{out: bufio.NewWriter(out), ListOptions: o}
	err = logstore.EachAfterSnapshot(logs, newest, p.entry)
	if errors.Is(err, errEndOfRange) {
		err = nil
	}
	if err == nil && !p.printed && (o.From > 0 || o.To > 0) {
		first, _ := logs.FirstIndex() // cannot fail on an open log
		last, _ := logs.LastIndex()
		err = fmt.Errorf("no log entries in that range: the log contains entries %d to %d", first, last)
	}
	return errors.Join(err, p.out.Flush())
}

// ListEntries is like List, for the command entries that source passes to add in order.
func ListEntries(out io.Writer, detail describe.Detail, source func(add func(index, term uint64, data []byte) error) error) error {
	p := &printer{out: bufio.NewWriter(out), ListOptions: ListOptions{Detail: detail}}
	err := source(func(index, term uint64, data []byte) error {
		return p.entry(&raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: data})
	})
	if err == nil && !p.printed {
		err = errors.New("no log entries in that range")
	}
	return errors.Join(err, p.out.Flush())
}

// errEndOfRange stops the iteration after ListOptions.To.
var errEndOfRange = errors.New("end of the range")

// openLog opens a directory's log for reading, and returns the position of its newest snapshot.
func openLog(dir string, keys logstore.Option) (logs logstore.Store, newest logstore.EntryID, err error) {
	id, err := datadir.ReadIdentity(filepath.Join(dir, datadir.IdentityFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, newest, fmt.Errorf("%s contains no %s: it is not a RaftKV data dir", dir, datadir.IdentityFile)
	case err != nil:
		return nil, newest, err
	case !id.StoresCreated:
		return nil, newest, fmt.Errorf("%s has no log: the node was never a member of a cluster", dir)
	}
	stores := filepath.Join(dir, id.StoresIn)
	snaps, ids, err := logstore.ReadSnapshots(filepath.Join(stores, datadir.SnapshotDir), keys)
	if err != nil {
		return nil, newest, err
	}
	if len(ids) > 0 {
		meta, in, err := snaps.Open(ids[0])
		if err != nil {
			return nil, newest, err
		}
		in.Close()
		newest = logstore.EntryID{Index: meta.Index, Term: meta.Term}
	}
	logs, err = id.LogKind().Read(stores, id.Cluster, keys)
	return logs, newest, err
}

// printer writes the lines of List. A line has a position, a term, a time, a scope and a text.
type printer struct {
	ListOptions
	out     *bufio.Writer
	decoder entry.Decoder
	chunks  assembler
	printed bool

	// The entry being printed.
	log  *raft.Log
	time string
}

func (p *printer) entry(l *raft.Log) error {
	if p.To > 0 && l.Index > p.To {
		return errEndOfRange
	}
	p.log, p.time = l, "-"
	if l.Type != raft.LogCommand {
		return p.line(0, "raft", raftEntry(l))
	}
	b, err := p.decoder.Decode(l.Data)
	if err != nil {
		return p.line(0, "-", fmt.Sprintf("(cannot be decoded: %v)", err))
	}
	if b.Now != 0 {
		p.time = time.UnixMilli(b.Now + b.WallOffset).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	n := 0
	for i := range b.Proposals {
		proposal := &b.Proposals[i]
		whole := p.chunks.add(l.Term, b.Now, proposal) // also for entries before From, where a large proposal may start
		if l.Index >= p.From {
			err = p.proposal(n+1, proposal, whole)
		}
		n += len(proposal.Commands)
	}
	if n == 0 {
		return p.line(0, "cluster", "(no commands: advances the clock)")
	}
	return err // bufio.Writer errors are sticky
}

// proposal prints a proposal's commands, numbering them starting at first. If the proposal is the
// last chunk of a large proposal, whole is the reassembled proposal, and all its commands are
// printed with the chunk's number.
func (p *printer) proposal(first int, proposal, whole *entry.Proposal) (err error) {
	step := 1
	if chunk, is := chunk.Of(proposal); is {
		err = p.line(first, "chunk", fmt.Sprintf("(bytes %d to %d of %d, of large command %016x)", chunk.Offset, chunk.Offset+len(chunk.Data), chunk.Size, chunk.ID))
		if whole == nil {
			return err
		}
		proposal, step = whole, 0
	}
	scope := func(db int) string {
		if proposal.System {
			return "cluster"
		}
		return "db" + strconv.Itoa(db)
	}
	for _, w := range proposal.Watches {
		err = p.line(0, scope(w.DB), "WATCH "+describe.Key(w.Key, p.Detail))
	}
	if proposal.Atomic {
		err = p.line(0, scope(proposal.DB), "MULTI")
	}
	for j := range proposal.Commands {
		err = p.line(first+j*step, scope(proposal.DBOf(j)), describe.Command(proposal, j, p.Detail))
	}
	if proposal.Atomic {
		err = p.line(0, scope(proposal.DB), "EXEC")
	}
	return err
}

// line prints a line about command n of the current entry, or about the entry if n is 0.
func (p *printer) line(n int, scope, text string) error {
	if p.log.Index < p.From {
		return nil
	}
	const format = "%-14s %-5v %-24s %-7s %s\n"
	if !p.printed {
		p.printed = true
		fmt.Fprintf(p.out, format, "INDEX", "TERM", "TIME", "SCOPE", "COMMAND")
	}
	_, err := fmt.Fprintf(p.out, format, Skip{p.log.Index, n, n}, p.log.Term, p.time, scope, text)
	return err
}

// raftEntry describes one of hashicorp/raft's own entries.
func raftEntry(l *raft.Log) string {
	if l.Type != raft.LogConfiguration {
		return "(no commands: begins a term)"
	}
	c, err := decodeConfiguration(l.Data)
	if err != nil {
		return fmt.Sprintf("(membership that cannot be decoded: %v)", err)
	}
	members := make([]string, len(c.Servers))
	for i, s := range c.Servers {
		if members[i] = strconv.QuoteToASCII(string(s.ID)); s.Suffrage != raft.Voter {
			members[i] += " as a learner"
		}
	}
	return "(members: " + strings.Join(members, ", ") + ")"
}
