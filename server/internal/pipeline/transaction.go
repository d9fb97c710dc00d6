package pipeline

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/admission"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/users"
)

// A Transaction holds the commands queued since MULTI. Its data commands form one proposal. Its
// session commands run afterwards on this node, and their replies are spliced into EXEC's reply.
type Transaction struct {
	Queue     []Queued
	Dirty     bool     // a command was rejected while queueing, so EXEC will abort
	Size      int      // bytes of queued arguments
	NextDB    int      // database of the next command, after any queued SELECT
	NextProto int      // RESP version chosen by a queued HELLO, or 0
	Writes    bool     // some data command writes
	Keyed     bool     // some data command, or WATCH, names a key
	ExecArgs  [][]byte // the EXEC command, for MONITOR
	// Begun is set if a session command has taken effect before the data commands; see Batch.TransactionError.
	Begun bool
	// Reader, if set, runs the data commands. The transaction has session commands and no writes.
	Reader Reader
	// Applied, if set, is called by this node's state machine once the writes have taken effect; see Queued.Inline.
	Applied func()

	db        int // database at MULTI
	dataCount int
	largest   int  // bytes of the largest command
	shares    bool // see admission.SharesMemory
	argCount  int
	denyOOM   bool // some data command may grow the keyspace
	scripts   bool // some data command runs a script
	inlined   bool // all session commands are Inline, so the next command may share the batch
	silent    bool // the client's replies are off at EXEC
	filtered  bool // writeReply has already left out the replies that are off
	firstKey  []byte
	watches   []api.Watch
	small     smallStorage
}

// smallStorage holds the first commands of a transaction, so that a small one takes a single allocation.
type smallStorage struct {
	queue               [4]Queued
	args                [16][]byte
	bytes               [192]byte
	usedArgs, usedBytes int
}

// A Queued is one command of a transaction. It owns its arguments.
type Queued struct {
	Args  [][]byte
	Decl  *spec.Command
	DB    int          // set by Append
	Local LocalCommand // nil for a data command
	// Inline, if set, runs a session command at its position among the transaction's writes and
	// returns the function that writes its reply. The state machine calls it, so it must not block.
	Inline func(args [][]byte) (reply func(w *resp.Writer))

	proto       int                  // RESP version of the reply; 0 means the session's version at EXEC
	inlineReply func(w *resp.Writer) // the result of Inline
	credentials []byte               // set if the transaction was forwarded
}

// A LocalCommand is a queued command that the session runs, rather than the state machine.
type LocalCommand interface {
	// Run runs the command and writes its reply or error to w, unless CLIENT REPLY suppresses it. It
	// reports whether the client's replies are off afterwards.
	Run(q *Queued, w *resp.Writer) (silent bool)
	// NextAccount predicts the session's account after the command has run as account a.
	NextAccount(q *Queued, a *users.Account) *users.Account
}

// NewTransaction returns an empty transaction that starts in database db.
func NewTransaction(db int) *Transaction {
	t := &Transaction{db: db, NextDB: db}
	t.Queue = t.small.queue[:0]
	return t
}

// Allocate returns empty slices with capacity for a command's arguments and for their bytes.
func (t *Transaction) Allocate(args, bytes int) ([][]byte, []byte) {
	s := &t.small
	if args > len(s.args)-s.usedArgs || bytes > len(s.bytes)-s.usedBytes {
		return make([][]byte, 0, args), make([]byte, 0, bytes)
	}
	i, j := s.usedArgs, s.usedBytes
	s.usedArgs, s.usedBytes = i+args, j+bytes
	return s.args[i:i:s.usedArgs], s.bytes[j:j:s.usedBytes]
}

// DB returns the database that was selected at MULTI.
func (t *Transaction) DB() int { return t.db }

// Append queues a command.
func (t *Transaction) Append(q Queued) {
	size := admission.Size(q.Args)
	t.Size, t.largest = t.Size+size, max(t.largest, size)
	t.argCount += len(q.Args)
	q.DB, q.proto = t.NextDB, t.NextProto
	t.Queue = append(t.Queue, q)
	t.summarize(&q)
}

// Memory estimates the bytes that the queued commands take.
func (t *Transaction) Memory() int {
	const perCommand, perArgument = 128, 8 // a Queued, and the part of a slice header that Size omits
	const fixed = 768                      // a Transaction without its queue
	return fixed + t.Size + perCommand*cap(t.Queue) + perArgument*t.argCount
}

// Resummarize recomputes the summary fields after the caller has changed Queue.
func (t *Transaction) Resummarize() {
	t.dataCount, t.Writes, t.denyOOM, t.Keyed, t.firstKey = 0, false, false, false, nil
	for i := range t.Queue {
		t.summarize(&t.Queue[i])
	}
}

func (t *Transaction) summarize(q *Queued) {
	if q.Local != nil {
		return
	}
	t.dataCount++
	t.Writes = t.Writes || q.Decl.Kind == spec.Write
	t.denyOOM = t.denyOOM || q.Decl.Flags&spec.DenyOOM != 0
	t.shares = t.shares || admission.SharesMemory(q.Decl)
	t.scripts = t.scripts || catalog.RunsScript(q.Decl)
	if key, ok := spec.FirstKey(q.Decl, q.Args); ok && !t.Keyed {
		t.Keyed, t.firstKey = true, key
	}
}

// SetWatches makes the transaction conditional on the watched keys. Call it after the last Append
// or Resummarize.
func (t *Transaction) SetWatches(watches []api.Watch) {
	t.watches = watches
	if len(watches) > 0 && !t.Keyed {
		t.Keyed, t.firstKey = true, watches[0].Key
	}
}

// HasLocal reports whether the transaction contains session commands that run while its reply is written.
func (t *Transaction) HasLocal() bool { return t.dataCount < len(t.Queue) && !t.inlined }

// canInline reports whether this node's state machine can run all of the transaction's session commands.
func (t *Transaction) canInline() bool {
	// A transaction without keys is excluded because a follower may send it to the leader to run.
	if t.dataCount == len(t.Queue) || !t.Writes || !t.Keyed || t.Applied != nil {
		return false
	}
	return !slices.ContainsFunc(t.Queue, func(q Queued) bool { return q.Local != nil && q.Inline == nil })
}

// empty reports whether the transaction does not touch the keyspace.
func (t *Transaction) empty() bool { return t.dataCount == 0 && len(t.watches) == 0 && t.Reader == nil }

// dataCommands iterates over the data commands and their indexes in the proposal.
func (t *Transaction) dataCommands(yield func(int, *Queued) bool) {
	k := 0
	for i := range t.Queue {
		if q := &t.Queue[i]; q.Local == nil {
			if !yield(k, q) {
				return
			}
			k++
		}
	}
}

// withAccounts iterates over the data commands and the account that runs each. It starts with
// account a and switches at every queued AUTH.
func (t *Transaction) withAccounts(a *users.Account) func(yield func(*Queued, *users.Account) bool) {
	return func(yield func(*Queued, *users.Account) bool) {
		for i := range t.Queue {
			if q := &t.Queue[i]; q.Local != nil {
				a = q.Local.NextAccount(q, a)
			} else if !yield(q, a) {
				return
			}
		}
	}
}

// admit checks the transaction's need for memory; see admission.Gate.AdmitTransaction.
func (t *Transaction) admit(g *admission.Gate) (reserved int64, err error) {
	return g.AdmitTransaction(admission.Transaction{Size: t.Size, Largest: t.largest, Shares: t.shares, Commands: func() *api.Content {
		p := &api.Content{Commands: make([]api.Command, t.dataCount)}
		for k, q := range t.dataCommands {
			p.Commands[k].Args = q.Args
			p.Commands[k].In(q.DB)
		}
		return p
	}})
}

// TransactionError returns the error with which EXEC fails because of err. Most errors promise that nothing has
// happened, so a transaction that has begun fails with UNKNOWN instead.
func (b *Batch) TransactionError(t *Transaction, err error) error {
	if !t.Begun {
		return err
	}
	b.Failure = api.ErrUnknownOutcome
	return partialError(b.Route.WireError(err, t.firstKey))
}

func partialError(cause error) resp.Error {
	return resp.Error("UNKNOWN the transaction has changed users or closed connections, but then failed: " + errorText(cause))
}

// transactionProposal returns the proposal for an EXEC.
func (b *Batch) transactionProposal(it *item) api.Proposal {
	t := it.txn
	p := api.Proposal{Proto: it.proto}
	p.DB, p.Atomic, p.Watches = t.db, true, t.watches
	p.Commands = make([]api.Command, 0, t.dataCount)
	needsCallers := t.scripts || it.arrived != 0
	for _, q := range t.dataCommands {
		cmd := api.Command{Args: q.Args, Read: q.Decl.Kind != spec.Write, Proto: uint8(q.proto)}
		// A script that exceeds a limit aborts the writes, so every replica must run it.
		if t.scripts && t.Writes && isScriptRead(q.Decl) && b.cfg.Machine.Version() >= feature.AtomicLimits {
			cmd.Read = false
		}
		if q.DB != t.db {
			cmd.In(q.DB)
		}
		p.Commands = append(p.Commands, cmd)
		needsCallers = needsCallers || needsUserName(q.Decl) || q.Decl.ChecksPrefixes || b.needsOrigin(q.Decl)
	}
	b.logLargeReads(t, p.Commands)
	if needsCallers {
		k := 0
		for q, account := range t.withAccounts(b.Identity.Account()) {
			p.Commands[k].Caller = b.newCaller(q.Decl, q.Args, account, q.credentials)
			if b.needsOrigin(q.Decl) {
				p.Commands[k].Caller = b.withOrigin(p.Commands[k].Caller, account, k)
			}
			if it.arrived != 0 && usesArrival(q.Decl) {
				p.Commands[k].Caller = withArrival(p.Commands[k].Caller, it.arrived)
			}
			k++
		}
	}
	return p
}

// inlineRunner returns the callback that runs the Inline commands and Applied, or nil if there are none. See
// Between in api.Content.
func (t *Transaction) inlineRunner() func(next int) {
	type inline struct {
		before int
		*Queued
	}
	var list []inline
	k := 0
	for i := range t.Queue {
		if q := &t.Queue[i]; q.Local == nil {
			k++
		} else if q.Inline != nil {
			list = append(list, inline{k, q})
		}
	}
	if len(list) == 0 && t.Applied == nil {
		return nil
	}
	return func(next int) {
		for ; len(list) > 0 && list[0].before == next; list = list[1:] {
			list[0].inlineReply = list[0].Inline(list[0].Args)
		}
		if next == k && t.Applied != nil {
			t.Applied()
		}
	}
}

// writeReply runs the session commands and writes EXEC's reply. dataReply is the array of the data
// commands' replies, a null if a watched key changed, or nil if nothing was proposed.
func (t *Transaction) writeReply(w *resp.Writer, dataReply []byte) {
	var elements []byte
	if dataReply != nil {
		n, rest, ok := resp.ArrayHeader(dataReply)
		if t.dataCount == len(t.Queue) || !ok || n != t.dataCount { // nothing to splice in, or nothing was applied
			if err := replyError(dataReply); t.Begun && err != nil {
				w.Error(partialError(err))
			} else {
				w.Raw(dataReply)
			}
			return
		}
		elements = rest
	}
	silent := t.silent
	if t.filtered = true; !silent {
		w.Array(len(t.Queue))
	}
	for i := range t.Queue {
		mark := w.Mark()
		switch q := &t.Queue[i]; {
		case q.Local == nil:
			n := resp.Len(elements)
			w.Raw(elements[:n])
			elements = elements[n:]
		case q.inlineReply != nil:
			q.inlineReply(w)
		default:
			silent = q.Local.Run(q, w)
			continue
		}
		if silent {
			w.Truncate(mark)
		}
	}
}
