package generic

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declDump = command.Command{
	Command: spec.Command{
		Name: "DUMP", Differs: true, Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.6.0", Cost: "O(N) with N the size of the value",
		Summary: "Serializes a value in Redis's format, for RESTORE on RaftKV or Redis.",
	},
	From:        feature.Dump,
	Read:        cmdDump,
	LegacySteps: command.LegacyTotal,
}

func cmdDump(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := v.Get(args[1])
	if !ok {
		w.Null()
		return nil
	}
	if text, _ := e.Text(); text.Len() > longDump && v.ClusterVersion >= feature.FastDump {
		dumpLongString(v, text, w)
		return nil
	}
	if err := checkDump(e); err != nil {
		return err
	}
	payload := dumpPayload(v, e)
	v.Spend(dumpSteps(e, payload))
	w.Bulk(payload)
	return nil
}

const (
	// longDump is the string length above which DUMP skips compression, so its payload no longer
	// matches Redis's byte for byte. A running read blocks writes, and LZF takes up to a second per
	// 100 MB.
	longDump = 4 << 20
)

// dumpLongString writes the DUMP reply directly from the string's chunks.
func dumpLongString(v *keyspace.View, text keyspace.Text, w *resp.Writer) {
	var chunks [][]byte
	text.Each(func(chunk []byte) { chunks = append(chunks, chunk) })
	v.Spend(text.Len() / 16)
	w.BulkParts(rdb.LongStringPayload(v.Memory, chunks))
}

// dumpSteps returns the cost of producing payload. Incompressible data is the slowest.
func dumpSteps(e keyspace.Entry, payload []byte) int {
	const maxTableSteps = 2000 // compressor setup
	steps := min(e.Size()/8, maxTableSteps) + e.Size()/48 + len(payload)/4
	if c, is := e.Value().(keyspace.Collection); is {
		steps += c.Len() * command.LookupSteps
	}
	return steps
}

func checkDump(e keyspace.Entry) error {
	if c, is := e.Value().(datatype.DumpChecker); is {
		return c.CheckDump()
	}
	return nil
}

// dumpPayload returns the DUMP payload of e.
func dumpPayload(v *keyspace.View, e keyspace.Entry) []byte {
	if text, isText := e.Text(); isText {
		if !v.Memory.Reserve(text.Len()) {
			return nil
		}
		return rdb.StringPayload(v.Memory, text.Bytes())
	}
	return e.Value().(datatype.Value).Dump(v)
}
