package commands

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/schema"
	"github.com/raftkv/raftkv/fsm/schema/filter"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Apply may not consult an index, so it finds an index's documents by scanning the keys. FT.DROPINDEX DD scans them
// all at once, up to a limit. For more keys, or with several groups, the client's node logs a RAFT.DELDOCS for each
// stride, and drops the index last. An interrupted drop thus leaves the index with its remaining documents, and
// deletes nothing after its client has gone.

// NameDelDocs is the command that deletes one stride of an index's documents.
const NameDelDocs = "RAFT.DELDOCS"

// The work that a scan for documents may take, including their deletion.
const (
	maxDropSteps   = 50_000_000
	maxStrideSteps = 500_000
)

const (
	errDropTooLong resp.LimitError = "ERR too many keys to delete the documents atomically: send the command on its own"
	errDropSharded resp.Error      = "ERR with several groups, the documents cannot be deleted atomically: send the command on its own"
	errDropOtherDB resp.Error      = "ERR the documents of an index can be deleted only in database 0"

	// ErrIndexChanged is the error of a RAFT.DELDOCS whose definition no longer exists.
	ErrIndexChanged resp.Error = "ERR the index was changed or dropped while its documents were being deleted"
	// ErrOtherGroup is the error of a RAFT.DELDOCS whose cursor is in a slot that the group does not serve now.
	ErrOtherGroup resp.Error = "TRYAGAIN this group does not serve the slot of the cursor"
)

var declFTDropIndex = command.Command{
	Command: spec.Command{
		Name: "FT.DROPINDEX", Syntax: "index [DD]",
		Group: spec.Search, Categories: spec.CatSlow | spec.CatDangerous, Differs: true,
		Since: "8.0.0", Cost: "O(N) with DD, with N the number of keys in the database.",
		Summary: "Drops an index. DD also deletes the keys that match its type, prefixes and filter.",
	},
	Write: dropIndex, Effects: asDrop, Prefixes: droppedPrefixes, DropsDocuments: dropsDocuments,
}

var declFTDrop = command.Command{
	Command: spec.Command{
		Name: "FT.DROP", Syntax: "index [KEEPDOCS]",
		Group: spec.Search, Categories: spec.CatSlow | spec.CatDangerous, Differs: true,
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
	switch legacy := command.Is(args[0], "FT.DROP"); {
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

func droppedPrefixes(c *schema.Catalog, args command.Args) ([]string, permission.Access) {
	prefixes, need := readsIndexAt(1)(c, args)
	if deletes, _ := DeletesDocuments(args); deletes {
		need |= permission.Writing
	}
	return prefixes, need
}

func dropIndex(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	t.Spend(catalogEntrySteps * len(t.Catalog().List()))
	d := t.Catalog().Resolve(string(args[1]))
	deletes, err := DeletesDocuments(args)
	switch {
	case d == nil && t.Imported:
		w.OK()
		return nil
	case d == nil:
		return schema.ErrUnknownIndex
	case err != nil:
		return err
	case !deletes:
	case t.DB() != 0:
		return errDropOtherDB
	case t.Sharded():
		return errDropSharded
	default:
		keys, next := findDocuments(t, d, 0, maxDropSteps)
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
		Name: NameDelDocs, Syntax: "index revision cursor",
		Group: spec.RaftGroup, Flags: spec.NoScript | spec.Admin, Categories: spec.CatSearch | spec.CatDangerous,
		Since: "8.0.0", Cost: "O(1)",
		Summary: "Deletes the next documents of an index, and returns the next cursor. Nodes send it for FT.DROPINDEX DD.",
	},
	Write:   cmdDelDocs,
	Effects: command.AsValues,
	Prefixes: func(c *schema.Catalog, args command.Args) ([]string, permission.Access) {
		prefixes, need := readsIndexAt(1)(c, args)
		return prefixes, need | permission.Writing
	},
	DropsDocuments: isFirstStride,
}

// isFirstStride reports whether the cursor of a RAFT.DELDOCS is at the start of a range of this group's slots.
func isFirstStride(t *keyspace.Txn, args command.Args) bool {
	cursor, _ := command.ParseIntMin(args[3], 0, resp.ErrSyntax)
	if cursor == 0 {
		return true
	}
	_, continues := t.WritableUntil(uint64(cursor) - 1)
	return !continues
}

// DelDocs returns a RAFT.DELDOCS command. The first cursor is 0, and so is the reply for the last stride.
func DelDocs(d *schema.Definition, cursor int64) [][]byte {
	return schema.Args([]string{NameDelDocs, d.Name, strconv.FormatUint(d.Revision, 10), strconv.FormatInt(cursor, 10)})
}

func cmdDelDocs(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	cursor, err := command.ParseIntMin(args[3], 0, resp.ErrSyntax)
	end, writable := t.WritableUntil(uint64(cursor))
	d := t.Catalog().Get(string(args[1]))
	switch {
	case err != nil:
		return err
	case t.DB() != 0:
		return errDropOtherDB
	case !writable:
		return ErrOtherGroup
	case d == nil || strconv.FormatUint(d.Revision, 10) != string(args[2]):
		return ErrIndexChanged
	}
	keys, next := findDocuments(t, d, uint64(cursor), maxStrideSteps)
	if deleteKeys(t, keys); end != 0 && (next == 0 || next > end) { // the scan has skipped the slots of another group
		next = end
	}
	w.Int(int64(next))
	return nil
}

// findDocuments scans from a cursor until it has spent the given steps, and returns copies of the documents' keys.
// next is 0 if it has reached the end.
func findDocuments(t *keyspace.Txn, d *schema.Definition, cursor uint64, steps int) (keys [][]byte, next uint64) {
	count, f, limit := 64, filter.New(d), t.Steps+steps
	if d.Filter != "" { // a single key can take long
		count = 1
	}
	t.Spend(definitionByteSteps * len(d.Filter))
	for {
		cursor = t.Scan(cursor, count, func(e keyspace.Entry) {
			if f.Accepts(&t.View, e) {
				t.Spend(2*command.ChangeSteps + len(e.Key())/2)
				keys = append(keys, bytes.Clone(e.Key()))
			}
		})
		if cursor == 0 || t.Steps > limit || t.Exhausted() {
			return keys, cursor
		}
	}
}

func deleteKeys(t *keyspace.Txn, keys [][]byte) {
	for _, key := range keys {
		command.Remove(t, key)
	}
}
