package ddl

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/search/schema/filter"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Apply may not consult an index, so it finds an index's documents by scanning the keys. FT.DROPINDEX DD scans them
// all at once, up to a limit. For more keys, or with several groups, the nodes log these steps instead:
//
//	RAFT.DELDOCS index revision BEGIN   replaces the index by a schema.Drop, and returns its ID
//	RAFT.DELDOCS index id cursor        deletes one stride of documents, and returns the next cursor
//	RAFT.DELDOCS index id PROGRESS      returns the cursor that this group's strides have reached
//	RAFT.DELDOCS index id END           removes the Drop
//
// The client's node logs the first, and whichever node leads logs the others; see server/search/drop.

// NameDelDocs is the command that runs one step of a long drop.
const NameDelDocs = "RAFT.DELDOCS"

const stepBegin, stepProgress, stepEnd = "BEGIN", "PROGRESS", "END"

// keepDocuments is the option with which Redis replicates either command.
const keepDocuments = "_FORCEKEEPDOCS"

// endOfScan is the progress of a scan that has passed all keys.
const endOfScan = resp.Slots * keyspace.PositionsPerSlot

// The work that a scan for documents may take, including their deletion.
const (
	maxDropSteps   = 50_000_000
	maxStrideSteps = 500_000
	// maxColdDropSteps pays for reading all documents of a keyspace that is small enough for a drop in one entry.
	maxColdDropSteps = 100_000_000
)

const (
	errDropTooLong resp.LimitError = "ERR too many keys to delete the documents atomically: send the command on its own"
	errDropSharded resp.Error      = "ERR with several groups, the documents cannot be deleted atomically: send the command on its own"
	errDropOtherDB resp.Error      = "ERR the documents of an index can be deleted only in database 0"
	errDropNotHome resp.Error      = "ERR only the home group can begin or end the drop of an index"

	// ErrIndexChanged is the error of a RAFT.DELDOCS whose definition or drop no longer exists.
	ErrIndexChanged resp.Error = "ERR the index was changed or dropped by another command"
	// ErrOtherGroup is the error of a RAFT.DELDOCS whose cursor is in a slot that the group does not serve now.
	ErrOtherGroup resp.Error = "TRYAGAIN this group does not serve the slot of the cursor"
)

var declFTDropIndex = command.Command{
	Command: spec.Command{
		Name: "FT.DROPINDEX", Syntax: "index [DD]",
		Group: spec.Search, Categories: spec.CatSlow | spec.CatDangerous, Differs: true, Purges: true,
		Since: "8.0.0", Cost: "O(N) with DD, with N the number of keys in the database.",
		Summary: "Drops an index. DD also deletes the keys that match its type, prefixes and filter.",
	},
	Write: dropIndex, Effects: asDrop, Prefixes: droppedPrefixes, DropsDocuments: dropsDocuments,
}

var declFTDrop = command.Command{
	Command: spec.Command{
		Name: "FT.DROP", Syntax: "index [KEEPDOCS]",
		Group: spec.Search, Categories: spec.CatSlow | spec.CatDangerous, Differs: true, Purges: true,
		Since: "8.0.0", Cost: "O(N) without KEEPDOCS, with N the number of keys in the database.", Deprecated: "8.0.0; `FT.DROPINDEX`",
		Summary: "Drops an index and, without KEEPDOCS, deletes its documents.",
	},
	Write: dropIndex, Effects: asDrop, Prefixes: droppedPrefixes, DropsDocuments: dropsDocuments,
}

var asDrop = command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
	command.EmitValues(t, args)
	t.Effects().AddKeyless(t.DB(), [][]byte{[]byte("FT.DROPINDEX"), args[1]})
}}

// DeletesDocuments reports whether a call of FT.DROPINDEX or FT.DROP deletes documents. It returns an error for an
// invalid option.
func DeletesDocuments(args command.Args) (bool, error) {
	switch legacy := PlainName(spec.Upper(args[0])) == "FT.DROP"; {
	case len(args) == 2, len(args) == 3 && legacy && len(args[2]) == 0: // older versions of redis-py send an empty option
		return legacy, nil
	case len(args) > 3:
		return false, resp.WrongArity(string(bytes.ToLower(args[0])))
	case legacy && command.Is(args[2], "KEEPDOCS"), !legacy && command.Is(args[2], "DD"):
		return !legacy, nil
	}
	return false, resp.Error("Unknown argument")
}

func dropsDocuments(_ *keyspace.Txn, args command.Args) bool {
	deletes, _ := DeletesDocuments(args)
	return deletes
}

func droppedPrefixes(v *keyspace.View, args command.Args) ([]string, permission.Access) {
	prefixes, need := readsIndexAt(1)(v, args)
	if deletes, _ := DeletesDocuments(args); deletes {
		need |= permission.Writing
	}
	return prefixes, need
}

func dropIndex(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	t.Spend(catalogEntrySteps * len(t.Catalog().List()))
	d := t.Catalog().Resolve(string(args[1]))
	deletes, err := DeletesDocuments(args)
	if len(args) == 3 && command.Is(args[2], keepDocuments) && t.ClusterVersion >= feature.SearchOptions {
		err = nil
	}
	switch {
	case d == nil && t.Imported:
		w.OK()
		return nil
	case d == nil:
		return unknown(t.Catalog(), args[1], schema.ErrUnknownIndex)
	case err != nil:
		return err
	case !deletes:
	case t.DB() != 0:
		return errDropOtherDB
	case t.Sharded():
		return errDropSharded
	default:
		steps := maxDropSteps
		if t.ChargesForCold() {
			steps += maxColdDropSteps
		}
		keys, next := findDocuments(t, schema.Drop{Definition: d, ID: anyVersion}, 0, steps)
		if next != 0 {
			return errDropTooLong
		}
		deleteKeys(t, keys)
	}
	t.SetCatalog(t.Catalog().Without(d.Name))
	w.OK()
	return nil
}

var declDelDocs = command.Command{
	Command: spec.Command{
		Name: NameDelDocs, Syntax: "index id step",
		Group: spec.RaftGroup, Flags: spec.NoScript | spec.Admin, Categories: spec.CatSearch | spec.CatDangerous, Purges: true,
		Since: "8.0.0", Cost: "O(1)",
		Summary: "Runs one step of a long FT.DROPINDEX DD. Only nodes send it.",
	},
	Write: cmdDelDocs,
	Effects: command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
		if command.Is(args[3], stepBegin) {
			asDrop.Emit(t, args)
		} else {
			command.EmitValues(t, args)
		}
	}},
	Prefixes: func(v *keyspace.View, args command.Args) ([]string, permission.Access) {
		prefixes, need := readsIndexAt(1)(v, args)
		if d, ok := v.Catalog().Dropping(string(args[1])); ok {
			prefixes = append(prefixes, d.Prefixes...)
		}
		return prefixes, need | permission.Writing
	},
	DropsDocuments: isFirstStep,
}

// isFirstStep reports whether a RAFT.DELDOCS starts a drop in this group. In a group that only copies the catalog, that
// is a stride at the start of a range of its slots.
func isFirstStep(t *keyspace.Txn, args command.Args) bool {
	if t.OwnsCatalog() {
		return command.Is(args[3], stepBegin)
	}
	cursor, err := command.ParseIntMin(args[3], 0, resp.ErrSyntax)
	if cursor == 0 {
		return err == nil
	}
	_, continues := t.WritableUntil(uint64(cursor) - 1)
	return !continues
}

// BeginDrop returns the command that marks an index as dropped. Its reply is the ID of the drop.
func BeginDrop(d *schema.Definition) [][]byte { return dropStep(d.Name, d.Revision(), stepBegin) }

// DelDocs returns the command for one stride. The first cursor is 0, and so is the reply for the last stride.
func DelDocs(d schema.Drop, cursor int64) [][]byte {
	return dropStep(d.Name, d.ID, strconv.FormatInt(cursor, 10))
}

// DropProgress returns the command that asks a group for the Scanned of a Listed drop.
func DropProgress(d schema.Drop) [][]byte { return dropStep(d.Name, d.ID, stepProgress) }

// EndDrop returns the command that follows the last stride.
func EndDrop(d schema.Drop) [][]byte { return dropStep(d.Name, d.ID, stepEnd) }

func dropStep(name string, id uint64, step string) [][]byte {
	return schema.Args([]string{NameDelDocs, name, strconv.FormatUint(id, 10), step})
}

func cmdDelDocs(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	c, name, begins, ends := t.Catalog(), string(args[1]), command.Is(args[3], stepBegin), command.Is(args[3], stepEnd)
	d, _ := c.Dropping(name)
	if def := c.Get(name); begins && def != nil {
		d = schema.Drop{Definition: def, ID: def.Revision()}
	} else if begins {
		return ErrIndexChanged
	}
	t.Spend(catalogEntrySteps * (len(c.List()) + len(c.Drops())))
	switch {
	case t.DB() != 0:
		return errDropOtherDB
	case (begins || ends) && !t.OwnsCatalog():
		return errDropNotHome
	case d.Definition == nil || strconv.FormatUint(d.ID, 10) != string(args[2]):
		return ErrIndexChanged
	case begins:
		d.ID, d.Listed = t.NewVersion(), t.ClusterVersion >= feature.SearchOptions
		t.SetCatalog(c.WithDrop(d))
	case ends:
		t.SetCatalog(c.Without(name))
	case d.Listed && command.Is(args[3], stepProgress):
		w.Int(int64(d.Scanned))
		return nil
	default:
		return deleteStride(t, d, args[3], w)
	}
	w.Int(int64(d.ID))
	return nil
}

func deleteStride(t *keyspace.Txn, d schema.Drop, at []byte, w *resp.Writer) error {
	cursor, err := command.ParseIntMin(at, 0, resp.ErrSyntax)
	if err != nil {
		return err
	}
	// A key that was written after its deletion must survive a repeated stride.
	if d.Listed && (uint64(cursor) < d.Scanned || cursor >= endOfScan) {
		w.Int(int64(max(d.Scanned, uint64(cursor)) % endOfScan))
		return nil
	}
	end, writable := t.WritableUntil(uint64(cursor))
	if !writable {
		return ErrOtherGroup
	}
	// Sparing the keys that were written since the drop began would let a HINCRBY see an old document and then keep it.
	if d.Listed || t.Sharded() { // each group has its own versions, and a key gets a new one when it moves
		d.ID = anyVersion
	}
	keys, next := findDocuments(t, d, uint64(cursor), maxStrideSteps)
	if deleteKeys(t, keys); end != 0 && (next == 0 || next > end) { // the scan has skipped the slots of another group
		next = end
	}
	if d.Listed {
		t.SetCatalog(t.Catalog().WithScanned(d.Name, cmp.Or(next, endOfScan)))
	}
	w.Int(int64(next))
	return nil
}

// anyVersion is the ID of a drop that spares no key.
const anyVersion = math.MaxUint64

// findDocuments scans from a cursor until it has spent the given steps, and returns copies of the documents' keys.
// It skips the keys that were written after the version d.ID. next is 0 if it has reached the end.
func findDocuments(t *keyspace.Txn, d schema.Drop, cursor uint64, steps int) (keys keyList, next uint64) {
	count, f, limit := 64, filter.New(d.Definition, t.ClusterVersion), t.Steps+steps
	readsCold := t.ChargesForCold() && (d.Filter != "" || d.On == schema.JSON)
	if d.Filter != "" || readsCold { // a single key can take long
		count = 1
	}
	t.Spend(definitionByteSteps * len(d.Filter))
	for {
		cursor = t.Scan(cursor, count, func(e keyspace.Entry) {
			if readsCold && d.Covers(string(e.Key()[:min(len(e.Key()), schema.MaxName)])) {
				if size, may := t.ColdCost(e.Key()); may {
					t.Spend(command.ColdSteps(size))
				}
			}
			if t.WriteVersion(e) <= d.ID && f.Accepts(&t.View, e) {
				t.Spend(2*command.ChangeSteps + len(e.Key())/2)
				keys = append(binary.AppendUvarint(keys, uint64(len(e.Key()))), e.Key()...)
			}
		})
		if cursor == 0 || t.Steps > limit || t.Exhausted() {
			return keys, cursor
		}
	}
}

// A keyList holds keys, each after its length as a uvarint. No reservation covers them, and a slice for each key would
// triple their memory.
type keyList []byte

func deleteKeys(t *keyspace.Txn, keys keyList) {
	for rest := []byte(keys); len(rest) > 0; {
		size, start := binary.Uvarint(rest)
		end := start + int(size)
		command.Remove(t, rest[start:end:end])
		rest = rest[end:]
	}
}
