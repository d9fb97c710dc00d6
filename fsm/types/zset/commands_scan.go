package zset

import (
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declZScan = command.Command{
	Command: spec.Command{
		Name: "ZSCAN", Syntax: "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
		Group: spec.SortedSet, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the size of the sorted set",
		Summary: "Iterates over the members and scores of a sorted set.",
	},
	Read:        cmdZScan,
	LegacySteps: command.LegacyMemberScan,
	Selects:     command.ScannedMembers,
}

func cmdZScan(v *keyspace.View, args command.Args, w *resp.Writer) error {
	z, o, ok, err := command.StartScan[*Set](v, args, w)
	if !ok {
		return err
	}
	var members [][]byte
	var scores []float64
	visit := func(member []byte, score float64) {
		v.Spend(command.ScanSteps)
		if !o.HasPattern || command.Matches(v, o.Pattern, member) {
			members, scores = command.AppendReserved(v, members, member, command.SliceBytes), command.AppendReserved(v, scores, score, command.WordBytes)
		}
	}
	next := command.ScanPage(v, &o, func(from uint64, count int) uint64 { return z.Scan(from, count, visit) })
	if err := command.MemoryError(v); err != nil {
		return err
	}
	w.BulkString(next)
	w.Array(o.Width() * len(members))
	var text [32]byte
	for i, member := range members {
		w.Bulk(member)
		if o.NamesOnly {
			continue
		}
		w.Bulk(appendScanScore(text[:0], scores[i], z.Small(), v.ClusterVersion >= feature.Redis72)) // a bulk string even in RESP3
	}
	return nil
}

// appendScanScore formats a score for ZSCAN. A small sorted set uses the listpack form, in which
// whole numbers are integers; a large set always uses 17 digits. Source:
// redis/src/db.c:scanCallback (7.2).
func appendScanScore(dst []byte, score float64, small, shortest bool) []byte {
	const maxInt = 1 << 62
	switch {
	case small && -maxInt <= score && score <= maxInt && score == math.Trunc(score):
		return strconv.AppendInt(dst, int64(score), 10) // turns -0 into 0
	case small && shortest:
		return decimal.AppendDouble(dst, score)
	}
	return decimal.AppendLongDouble(dst, score)
}
