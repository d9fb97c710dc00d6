package commands

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Some write commands read a whole value again for each mention of its key, so a short call could
// occupy every replica for hours. From feature.RepeatedStreams on, such calls are rejected before
// they run. Changing these numbers requires a new cluster version.
const (
	// maxRepeated limits the total size of the values that a call reads again; see repeatSize.
	maxRepeated = 100_000
	// freeMentions is how often a call may name a key without it counting as repeated.
	freeMentions = 2
	// freeSortGets is the same for the GET options of SORT.
	freeSortGets = 64
)

const errRepeats resp.Error = "ERR repeated arguments would make this command read more than 100,000 elements again"

// limitRepeats returns c.Write preceded by the check of c.Repeats. Scripts have their own limit, and
// an import must accept whatever its source has run.
func (c *Command) limitRepeats() func(*keyspace.Txn, Args, *resp.Writer) error {
	decl, repeats, write := c.Command, c.Repeats, c.Write
	return func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		limited := t.ClusterVersion >= feature.RepeatedStreams && !t.Scripted && !t.Imported && !t.Offline()
		if limited && repeats(&decl, &t.View, args) > maxRepeated {
			return errRepeats
		}
		return write(t, args, w)
	}
}

// repeatedKeys is Command.Repeats for a command that reads each of its source keys.
func repeatedKeys(c *spec.Command, v *keyspace.View, args Args) (size int) {
	positions, _ := spec.Keys(nil, c, args)
	positions = slices.DeleteFunc(positions, func(k spec.KeyPos) bool { return k.Flags&spec.RO == 0 })
	if len(positions) <= freeMentions {
		return 0
	}
	slices.SortStableFunc(positions, func(a, b spec.KeyPos) int { return bytes.Compare(args[a.Pos], args[b.Pos]) })
	for i := freeMentions; i < len(positions) && size <= maxRepeated; i++ {
		if key := args[positions[i].Pos]; bytes.Equal(key, args[positions[i-freeMentions].Pos]) {
			size += repeatSize(v, key)
		}
	}
	return size
}

// repeatedGets is Command.Repeats for SORT, which visits every element once per GET.
func repeatedGets(_ *spec.Command, v *keyspace.View, args Args) int {
	gets := 0
	for _, arg := range args[2:] {
		gets += boolInt(is(arg, "GET"))
	}
	if gets <= freeSortGets {
		return 0
	}
	return int(min(int64(gets-freeSortGets)*int64(repeatSize(v, args[1])), maxRepeated+1))
}

// repeatSize returns the number of elements of a value, or its size in KiB if that is larger.
func repeatSize(v *keyspace.View, key []byte) int {
	e, ok := v.Peek(key)
	if !ok {
		return 0
	}
	if c, ok := e.Value().(keyspace.Collection); ok {
		return max(c.Len(), c.Size()>>10)
	}
	text, _ := e.Text()
	return text.Len() >> 10
}
