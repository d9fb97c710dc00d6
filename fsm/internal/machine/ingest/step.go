package ingest

import (
	"bytes"
	"fmt"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/observer"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// BatchSize is the number of a step's commands decoded at a time.
const BatchSize = 64

const (
	errMalformedStep resp.Error = "ERR the commands of this step are damaged"
	errNotImportable resp.Error = "ERR an import cannot run this command"
)

// Step is a call of CLEAR or RUN in progress. The replies of its commands are discarded, so it counts their
// errors and keeps the text of the first.
type Step struct {
	imp  system.Import
	args [][]byte // after the position
}

// An Executor runs commands on behalf of a step.
type Executor interface {
	Txn(db int) *keyspace.Txn
	// RunImported runs a command, if Importable allows it. hint is its prefetch slot, or -1.
	RunImported(db int, cmd *entry.Command, hint int) error
	// Aborted reports whether a limit has aborted the step.
	Aborted() bool
}

// Importable returns an error if a step may not contain c.
func Importable(c *dispatch.Command, keys *keyspace.Space, db int) error {
	switch {
	case !keys.HasDB(db):
		return resp.ErrDBRange
	case c.InMachine || c.Kind != spec.Write || c.Flags&spec.Admin != 0:
		return errNotImportable
	}
	return nil
}

// Replica reports whether the step replays a live source, which alone decides when keys expire.
func (st *Step) Replica() bool { return st.imp.Mode == system.ReplicaImport }

// Check returns an error if a RUN step is malformed or belongs to another group. atomic is true if the step
// is marked as containing a transaction.
func (st *Step) Check(s *system.State, table *dispatch.Table) (atomic bool, err error) {
	if !importstep.Valid(st.args[0]) {
		return false, errMalformedStep
	}
	_, atomic = importstep.CutAtomic(st.args[0])
	return atomic, checkCommands(s, table, st.args[0])
}

// Run runs the commands of a RUN step that has passed Check. Unless asUnit is set, the mark of an atomic
// step runs as an unknown command, as it does in cluster versions that lack the mark.
func (st *Step) Run(x Executor, keys *keyspace.Space, prefetch *dispatch.Prefetcher, asUnit bool) {
	encoded := st.args[0]
	if asUnit {
		encoded, _ = importstep.CutAtomic(encoded)
	}
	for r := importstep.NewReader(encoded); !x.Aborted() && r.Next(BatchSize); {
		p := &entry.Proposal{Commands: r.Commands}
		for j := 0; j < len(p.Commands) && !x.Aborted(); j++ {
			cmd, db := &p.Commands[j], p.DBOf(j)
			hint := prefetch.Hint(keys, p, j, nil)
			if r.IfAbsent[j] && keys.HasDB(db) {
				t := x.Txn(db)
				if t.Expect(&prefetch.Keys, hint); t.Exists(cmd.Args[1]) {
					st.imp.Kept++
					continue
				}
			}
			st.run(x, db, cmd, hint)
		}
		prefetch.Drop() // the reader reuses the commands' memory
	}
}

// Clear runs a CLEAR step, whose arguments are a selection of databases, the first and last slot, and a key prefix.
func (st *Step) Clear(x Executor, keys *keyspace.Space, shards *shard.State, progress *observer.Progress) error {
	databases, ok1 := decimal.ParseInt(st.args[0])
	first, ok2 := decimal.ParseInt(st.args[1])
	last, ok3 := decimal.ParseInt(st.args[2])
	if !ok1 || !ok2 || !ok3 || !validSelection(keys, databases) || first < 0 || first > last || last >= resp.Slots {
		return resp.ErrNotInteger
	}
	slots, prefix := shard.Range{First: int(first), Last: int(last)}, st.args[3]
	if err := checkRange(shards, slots); err != nil {
		return err
	}
	st.noteClear(progress, shards.Held(), slots, prefix)
	st.imp.Kept, st.imp.Failed, st.imp.Failure = 0, 0, ""
	for db := range keys.EachDB {
		switch empty := keys.Stored(db) == 0 && (db != 0 || keys.Catalog() == nil); {
		case !importstep.Databases(databases).Contains(db) || empty:
		case slots == shard.All() && len(prefix) == 0:
			st.run(x, db, &entry.Command{Args: [][]byte{[]byte("FLUSHDB")}}, -1)
		default:
			for slot := slots.First; slot <= slots.Last; slot++ {
				for _, key := range keys.ListSlot(db, slot, keys.Stored(db), x.Txn(db).Logged()) {
					if bytes.HasPrefix(key, prefix) {
						st.run(x, db, &entry.Command{Args: [][]byte{[]byte("DEL"), key}}, -1)
					}
				}
			}
		}
	}
	return nil
}

func validSelection(keys *keyspace.Space, databases int64) bool {
	extra := databases >> keyspace.BaseDatabases
	return extra == 0 || extra >= keyspace.BaseDatabases && extra < int64(keys.Databases())
}

// noteClear records the first of the steps with which an import deletes keys one by one.
func (st *Step) noteClear(progress *observer.Progress, held shard.Table, slots shard.Range, prefix []byte) {
	switch {
	case st.imp.Step > 0 && (len(held) == 0 || slots.First != held[0].Slots.First):
	case len(prefix) > 0:
		progress.NoteFlush(fmt.Sprintf("deletion of the keys with prefix %.64q by an import or restore", prefix))
	case slots != shard.All(): // otherwise the step runs FLUSHDB
		progress.NoteFlush("deletion of the keys of some slots by an import")
	}
}

func (st *Step) run(x Executor, db int, cmd *entry.Command, hint int) {
	err := x.RunImported(db, cmd, hint)
	if err == nil {
		return
	}
	if st.imp.Failed++; st.imp.Failed == 1 {
		st.imp.Failure = fmt.Sprintf("%.32q", cmd.Args[0])
		if len(cmd.Args) > 1 {
			st.imp.Failure += fmt.Sprintf(" %.128q", cmd.Args[1])
		}
		st.imp.Failure += fmt.Sprintf(" in database %d: %.256s", db, err)
	}
}
