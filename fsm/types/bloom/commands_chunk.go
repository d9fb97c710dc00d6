package bloom

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// The iterator that comes with a chunk is 1 for the header, and otherwise 1 plus the offset at which the chunk ends. A
// chunk lies within one layer.

const loadChunk = "BF.LOADCHUNK"

const errBadData resp.Error = "ERR received bad data"

var declScanDump = command.Command{
	Command: spec.Command{
		Name: "BF.SCANDUMP", Syntax: "key iterator",
		Group: spec.Bloom, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the size of the chunk",
		Summary: "Returns the next chunk of a Bloom filter, for BF.LOADCHUNK on RaftKV or Redis.",
	},
	Read: cmdScanDump, Unbounded: sketch.LargeReply,
}

func cmdScanDump(v *keyspace.View, args command.Args, w *resp.Writer) error {
	f, err := sketch.Find[header](v, args[1], errNotFound)
	if err != nil {
		return err
	}
	iterator, ok := decimal.ParseInt(args[2])
	if !ok {
		return resp.Error("Second argument must be numeric")
	}
	n := min(f.Head.locate(iterator-1), sketch.MaxChunk)
	v.Spend(len(f.Head.layers) + command.CopySteps(n))
	switch w.Array(2); {
	case iterator == 0:
		w.Int(1)
		w.Bulk(f.Head.Append(nil))
	case n == 0:
		w.Int(0)
		w.Bulk(nil)
	default:
		w.Int(iterator + int64(n))
		w.BulkParts(f.Data.Slices(int(iterator-1), int(iterator-1)+n))
	}
	return nil
}

var declLoadChunk = command.Command{
	Command: spec.Command{
		Name: loadChunk, Syntax: "key iterator data",
		Group: spec.Bloom, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(N) with N the size of the chunk",
		Summary: "Restores a chunk from BF.SCANDUMP.",
	},
	Write: cmdLoadChunk, Grows: loadGrowth, Expands: loadGrowth,
	Effects: command.AsVerbatim,
}

var loadGrowth = sketch.CreatesIn(parseFirstChunk)

func parseFirstChunk(v *keyspace.View, args command.Args) (header, error) {
	if string(args[2]) != "1" {
		return header{}, errNotFound
	}
	h, ok := header{}.Parse(args[3])
	if !ok || h.DataLen() > sketch.LargeLimit(v) {
		return h, errBadData
	}
	return h, nil
}

func cmdLoadChunk(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	iterator, ok := decimal.ParseInt(args[2])
	if !ok {
		return resp.Error("ERR Second argument must be numeric")
	}
	f, err := sketch.Edit[header](t, args[1], nil)
	if err != nil {
		return err
	}
	data := args[3]
	if t.Spend(command.CopySteps(len(data))); f == nil {
		h, err := parseFirstChunk(&t.View, args)
		if err != nil {
			return err
		}
		return sketch.Create(t, args[1], h, w)
	}
	offset := iterator - 1 - int64(len(data))
	t.Spend(len(f.Head.layers) / 8)
	switch remaining := f.Head.locate(offset); {
	case iterator <= 0 || iterator < int64(len(data)):
		return errBadData
	case remaining == 0:
		return resp.Error("ERR invalid offset - no link found")
	case len(data) > remaining:
		return resp.Error("ERR invalid chunk - Too big for current filter")
	}
	f.Data.Write(int(offset), data)
	t.Changed(args[1])
	w.OK()
	return nil
}
