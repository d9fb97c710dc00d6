package command

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Some write commands read a whole value again for each mention of its key, so a short call could
// occupy every replica for hours. Changing these numbers requires a new cluster version.
const (
	// MaxRepeated is the total size of the values that any call may read again; see RepeatSize.
	MaxRepeated = 100_000
	// MaxRepeatedSteps limits the repeated work of a call beyond that to 5 or 10 seconds.
	MaxRepeatedSteps = 500_000_000
	// FreeMentions is how often a call may name a key without it counting as repeated.
	FreeMentions = 2
)

const errRepeats resp.LimitError = "ERR repeated arguments would make this command read more than 100,000 elements again"

// Repeats describes how repeated arguments multiply a command's work. Its results must be identical
// on every replica.
type Repeats struct {
	// Size returns the size of the values that a call names again. It is cheap, but ignores how little
	// of them the call may read.
	Size func(*spec.Command, *keyspace.View, Args) int
	// Steps returns the cost of the repeated work. It is nil if that work can be skipped.
	Steps func(*spec.Command, *keyspace.View, Args) int64
}

// RedundantKeys is Command.Repeats for a command whose result dropRepeats does not change.
var RedundantKeys = &Repeats{Size: RepeatedKeys}

// limitRepeats returns c.Write preceded by c.WithoutRepeats.
func (c *Command) limitRepeats() func(*keyspace.Txn, Args, *resp.Writer) error {
	inner := *c
	return func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		args, err := inner.WithoutRepeats(&t.View, args)
		if err != nil {
			return err
		}
		return inner.Write(t, args, w)
	}
}

// WithoutRepeats returns a call that has the same result as args and repeats a bounded amount of work,
// or an error if there is none. Scripts have their own limit, and an import must accept whatever its
// source has run, so neither gets the error.
func (c *Command) WithoutRepeats(v *keyspace.View, args Args) (Args, error) {
	if c.Repeats == nil {
		return args, nil
	}
	exact := v.ClusterVersion >= feature.ExactLimits
	skips := exact && c.Repeats.Steps == nil
	limited := v.ClusterVersion >= feature.RepeatedStreams && !v.Scripted && !v.Imported && !v.Offline()
	switch {
	case !skips && !limited, c.Repeats.Size(&c.Command, v, args) <= MaxRepeated:
		return args, nil
	case skips:
		return dropRepeats(&c.Command, args), nil
	case exact && c.Repeats.Steps(&c.Command, v, args) <= MaxRepeatedSteps:
		return args, nil
	}
	return nil, errRepeats
}

// EachSource calls fn for each distinct source key of a call, with its mentions in order.
func EachSource(c *spec.Command, args Args, fn func(key []byte, mentions []spec.KeyPos)) {
	positions, _ := spec.Keys(nil, c, args)
	positions = slices.DeleteFunc(positions, func(k spec.KeyPos) bool { return k.Flags&spec.RO == 0 })
	slices.SortStableFunc(positions, func(a, b spec.KeyPos) int { return bytes.Compare(args[a.Pos], args[b.Pos]) })
	for len(positions) > 0 {
		key, n := args[positions[0].Pos], 1
		for n < len(positions) && bytes.Equal(key, args[positions[n].Pos]) {
			n++
		}
		fn(key, positions[:n])
		positions = positions[n:]
	}
}

// dropRepeats returns a copy of a call that keeps only the first two or three mentions of each source
// key. A second mention matters to a difference and to BITOP ONE, and the parity to BITOP XOR.
func dropRepeats(c *spec.Command, args Args) (kept Args) {
	dropped, sources := make([]bool, len(args)), 0
	EachSource(c, args, func(_ []byte, mentions []spec.KeyPos) {
		n := min(len(mentions), 2+len(mentions)%2)
		sources += n
		for _, k := range mentions[n:] {
			dropped[k.Pos] = true
		}
	})
	for i, arg := range args {
		if !dropped[i] {
			kept = append(kept, arg)
		}
	}
	if keys := c.Keys[len(c.Keys)-1]; keys.KeyCount {
		kept[keys.Index] = strconv.AppendInt(nil, int64(sources), 10)
	}
	return kept
}

// RepeatedKeys is Repeats.Size for a command that reads each of its source keys.
func RepeatedKeys(c *spec.Command, v *keyspace.View, args Args) int {
	size := int64(0)
	EachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		if len(mentions) > FreeMentions && size <= MaxRepeated {
			size += int64(len(mentions)-FreeMentions) * int64(RepeatSize(v, key))
		}
	})
	return int(min(size, MaxRepeated+1))
}

// RepeatSize returns the number of elements of a value, or its size in KiB if that is larger.
func RepeatSize(v *keyspace.View, key []byte) int {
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

// PeekValue returns the value at key, or nil. It does not count as a hit or miss.
func PeekValue(v *keyspace.View, key []byte) keyspace.Value {
	if e, ok := v.Peek(key); ok {
		return e.Value()
	}
	return nil
}

// SizeBound bounds the total size of a selection of elements, without knowing which are selected.
type SizeBound struct{ count, total, largest int64 }

// Add adds an element that may be selected.
func (b *SizeBound) Add(size int) {
	b.count, b.total, b.largest = b.count+1, b.total+int64(size), max(b.largest, int64(size))
}

// Of returns the bound for a selection of that many elements.
func (b *SizeBound) Of(elements int64) int64 { return min(b.total, min(elements, b.count)*b.largest) }
