package forecast

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// maxSummedGrowth is the growth up to which a forecast is simply the sum for its commands.
const maxSummedGrowth = 4 << 20

// A forecast predicts the growth of a sequence of commands. Source.Growth judges each command by the current
// state, so a sum counts a key again whenever it is extended or replaced. A forecast follows the size of
// each key instead.
type forecast struct {
	sum   int64 // of Source.Growth
	peak  int64 // the largest growth at any point; at most sum
	steps int64 // a rough cost of the commands that fill keys

	net   int64     // the growth so far
	keys  []keySize // sorted
	epoch int       // counts the commands that may have moved any value to another key
}

// keySize follows the size of one key.
type keySize struct {
	db      int
	name    []byte
	initial int64 // the size before the first command
	// counted is the memory that the key can reuse without adding to forecast.net, as of epoch.
	counted int64
	epoch   int
}

func compareKeys(a, b keySize) int {
	return cmp.Or(cmp.Compare(a.db, b.db), bytes.Compare(a.name, b.name))
}

// call is a write command without its prefixes.
type call struct {
	*dispatch.Command
	db       int
	args     [][]byte
	prefixed bool  // the command may be skipped as a duplicate
	growth   int64 // see Source.Growth
}

func (c *call) keys() []spec.KeyPos {
	keys, _ := spec.Keys(nil, c.Spec(), c.args)
	return keys
}

func (s Source) forecast(p *entry.Proposal) (f forecast) {
	calls := make([]call, 0, len(p.Commands))
	for i := range p.Commands {
		whole := p.Commands[i].Args
		c, args, err := s.Resolve(whole)
		if err != nil || c.Kind != spec.Write || !keyspace.IsDBNumber(p.DBOf(i)) {
			continue
		}
		next := call{Command: c, db: p.DBOf(i), args: args, prefixed: len(args) < len(whole)}
		if c.Flags&spec.DenyOOM != 0 {
			next.growth = s.Growth(next.db, args)
		}
		calls, f.sum = append(calls, next), f.sum+next.growth
	}
	if f.sum <= maxSummedGrowth {
		f.peak = f.sum
		return f
	}
	f.keys = s.measureKeys(calls)
	for i := range calls {
		f.add(&calls[i])
		f.peak = max(f.peak, f.net)
	}
	f.peak = min(f.peak, f.sum)
	return f
}

// measureKeys returns the distinct keys of calls with their current sizes.
func (s Source) measureKeys(calls []call) (keys []keySize) {
	for _, c := range calls {
		for _, k := range c.keys() {
			keys = append(keys, keySize{db: c.db, name: c.args[k.Pos]})
		}
	}
	slices.SortFunc(keys, compareKeys)
	keys = slices.CompactFunc(keys, func(a, b keySize) bool { return compareKeys(a, b) == 0 })
	for i := range keys {
		k := &keys[i]
		k.initial = s.SizeOf(k.db, k.name)
		k.counted = k.initial
	}
	return keys
}

func (f *forecast) key(c *call, pos spec.KeyPos) *keySize {
	i, _ := slices.BinarySearchFunc(f.keys, keySize{db: c.db, name: c.args[pos.Pos]}, compareKeys)
	k := &f.keys[i]
	if k.epoch != f.epoch {
		k.counted, k.epoch = 0, f.epoch
	}
	return k
}

// add advances the forecast by one command.
func (f *forecast) add(c *call) {
	var sources, targets []*keySize
	for _, pos := range c.keys() {
		if pos.Flags&spec.RO != 0 {
			sources = append(sources, f.key(c, pos))
		} else {
			targets = append(targets, f.key(c, pos))
		}
	}
	fromArgs := min(c.growth, Arguments(c.args))
	rest := c.growth - fromArgs
	f.net += fromArgs
	switch {
	case c.Script != nil, c.InMachine, c.Name == "SWAPDB":
		f.net, f.epoch = f.net+rest, f.epoch+1
	case (c.Name == "DEL" || c.Name == "UNLINK") && !c.prefixed:
		for _, k := range targets {
			f.net, k.counted = f.net-k.counted, 0
		}
	case len(targets) != 1, c.Name == "MOVE": // a value may live on under another name
		for _, k := range targets {
			k.counted = 0
		}
		f.net += rest
	case c.growth == 0:
	case c.GrowsAgain != nil && c.GrowsAgain(c.args):
		f.net += rest
	case c.Name == "COPY" && len(c.args) > 4: // to another database
		f.replace(c, &keySize{}, sources, rest)
	case len(sources) > 0, c.Keys[0].Flags&spec.OW != 0:
		f.replace(c, targets[0], sources, rest)
	case rest > 0:
		f.extend(c, targets[0], rest)
	}
}

// extend adds a command that pads its key or converts it to a larger encoding, which happens only once.
func (f *forecast) extend(c *call, k *keySize, growth int64) {
	copied := int64(0) // sorted sets and expiring fields store a name twice
	for _, arg := range c.args[2:] {
		copied = min(growth, copied+int64(len(arg))*5/4)
	}
	f.net += copied
	f.raise(k, k.initial+growth-copied)
}

// replace adds a command that builds a value of the given size while the old value still exists.
func (f *forecast) replace(c *call, k *keySize, sources []*keySize, size int64) {
	const bitmapBytesPerStep = 32
	var total, largest int64
	for _, source := range sources {
		n := max(source.initial, source.counted)
		total, largest = total+n, max(largest, n)
	}
	switch {
	case c.Name == "COPY":
		size = max(size, largest)
	case c.Bytewise:
		size = max(size, largest)
		f.steps += size * int64(len(sources)) / bitmapBytesPerStep
	default:
		f.steps += max(size, total) // collections take about a step per byte
	}
	f.peak = max(f.peak, f.net+size)
	f.raise(k, size)
}

func (f *forecast) raise(k *keySize, size int64) {
	if added := size - k.counted; added > 0 {
		f.net, f.steps, k.counted = f.net+added, f.steps+added/budget.BytesPerStep, size
	}
}
