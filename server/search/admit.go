package search

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/server/search/vector"
)

// An estimate indexes up to this many keys or bytes, or fewer bytes if there is little room. It only counts the other keys.
const maxSampleKeys, maxSampleBytes = 2048, 16 * strideBytes

// admitTimeout is how long Admit waits for the estimates of other groups.
const admitTimeout = 10 * time.Second

// topicAdmit asks a group's leader whether the index that a command defines fits there. The response is the refusal, or "".
var topicAdmit = api.NewTopic[[][]byte, string]("search.admit", api.GroupJSON{})

// Admit returns an error if the index that an FT.CREATE or FT.ALTER defines is unlikely to fit in the memory of any
// group that answers. It leaves all other errors to the command, as it does an index for which mayRead returns false.
func (e *Engine) Admit(ctx context.Context, args [][]byte, mayRead func(*schema.Definition) bool) error {
	meter := e.Machine.NewMeter()
	defer meter.Finish()
	if !reserveDefinition(meter, args) {
		return errNoMemoryToParse
	}
	def, replaced := e.definitionOf(args)
	if def == nil || !mayRead(def) {
		return nil
	}
	state := e.Machine.Shards()
	if e.Groups == nil || !state.Sharded() {
		return e.admitHere(ctx, def, replaced)
	}
	errs := make([]error, len(state.Groups))
	var wg sync.WaitGroup
	for i, g := range state.Groups {
		if g.Name == state.Self {
			wg.Go(func() { errs[i] = e.admitHere(ctx, def, replaced) })
		} else {
			wg.Go(func() { errs[i] = e.admitIn(ctx, g.Name, args) })
		}
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// admitIn returns the refusal of another group. A group that is down does not prevent definitions.
func (e *Engine) admitIn(ctx context.Context, group string, args [][]byte) error {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	if slices.Contains(e.Groups.Down(ctx), group) {
		return nil
	}
	if refusal, err := topicAdmit.Call(ctx, e.Groups.Call, group, args); err == nil && refusal != "" {
		return resp.Error(refusal + " in group " + group)
	}
	return nil
}

func (e *Engine) serveAdmit(ctx context.Context, args [][]byte) (refusal string, err error) {
	if len(args) < 3 {
		return "", errors.New("malformed request")
	}
	if err := e.SyncHome(ctx); err != nil {
		return "", err
	}
	meter := e.Machine.NewMeter()
	defer meter.Finish()
	if !reserveDefinition(meter, args) {
		err = errNoMemoryToParse
	} else if def, replaced := e.definitionOf(args); def != nil {
		err = e.admitHere(ctx, def, replaced)
	}
	if reply, ok := errors.AsType[resp.Error](err); ok {
		return string(reply), nil
	}
	return "", err
}

// admitHere is Admit for this node's keys. replaced is the index that def replaces, or nil.
func (e *Engine) admitHere(ctx context.Context, def *schema.Definition, replaced *indexer) error {
	e.current() // an index that was just dropped has left its room
	used, pending := e.indexMemory()
	room := e.Capacity() - used - pending
	if room >= unlimitedRoom {
		return nil
	}
	var kept int64
	if replaced != nil {
		used, pending := replaced.footprint()
		kept = used + pending
	}
	room = max(room, 0)
	bytes, ok := e.estimate(ctx, def, room+kept, replaced != nil && replaced.oversized.Load() > 0)
	if !ok {
		return resp.Errorf("OOM the index would need more than the %d MiB for which the cluster has memory", room>>20)
	}
	if err := e.promise(admission{name: def.Name, bytes: bytes, added: bytes - kept, at: time.Now()}); err != nil {
		return err
	}
	return ctx.Err()
}

// An admission is the estimate for a definition that is about to be logged.
type admission struct {
	name  string
	bytes int64
	added int64 // to the index that it replaces
	at    time.Time
}

// A node remembers an estimate for admissionLife. The command may fail, so it keeps other definitions out of that room
// only for admissionHold.
const admissionLife, admissionHold = time.Minute, 10 * time.Second

// promise records an admission if it fits together with the others, which may be of the same transaction.
func (e *Engine) promise(a admission) error {
	e.current()
	e.adopting.Lock()
	defer e.adopting.Unlock()
	used, pending := e.indexMemory()
	room := e.Capacity() - used - pending
	e.admissions = slices.DeleteFunc(e.admissions, func(o admission) bool { return o.name == a.name || a.at.Sub(o.at) >= admissionLife })
	for _, o := range e.admissions {
		if a.at.Sub(o.at) < admissionHold {
			room -= max(o.added, 0)
		}
	}
	if room = max(room, 0); a.added > room {
		return resp.Errorf("OOM the index would need about %d MiB, but the cluster has memory for %d MiB", a.added>>20+1, room>>20)
	}
	e.admissions = append(e.admissions[max(len(e.admissions)-schema.MaxIndexes+1, 0):], a)
	return nil
}

// takeAdmission returns the estimate for a new index, or 0. The caller holds adopting.
func (e *Engine) takeAdmission(def *schema.Definition) (bytes int64) {
	e.admissions = slices.DeleteFunc(e.admissions, func(a admission) bool {
		if a.name == def.Name && time.Since(a.at) < admissionLife {
			bytes = a.bytes
		}
		return a.name == def.Name
	})
	return bytes
}

// unlimitedRoom is more than any machine has.
const unlimitedRoom = 1 << 60

const errNoMemoryToParse resp.Error = "OOM this node has no memory to parse the definition"

// reserveDefinition reserves the memory for the syntax trees in a definition.
func reserveDefinition(meter *workmem.Meter, args [][]byte) bool {
	return !slices.ContainsFunc(args, func(arg []byte) bool { return !meter.Reserve(workmem.TreeBytes(arg)) })
}

// definitionOf returns the definition that a command would add, or nil, and the index that it replaces.
func (e *Engine) definitionOf(args [][]byte) (def *schema.Definition, replaced *indexer) {
	t, err := e.current(), error(nil)
	if spec.Upper(args[0]) == "FT.CREATE" {
		if t.byName[string(args[1])] == nil {
			def, err = schema.ParseCreate(args)
		}
	} else if old := t.catalog.Resolve(string(args[1])); old != nil {
		def, err = old.Alter(args)
		replaced = t.byName[old.Name]
	}
	if err != nil {
		return nil, nil
	}
	return def, replaced
}

// estimate returns the memory that an index of this group's keys would take. ok is false if even the sample exceeds room,
// or has a document that is too large, unless the index already leaves such documents out.
func (e *Engine) estimate(ctx context.Context, def *schema.Definition, room int64, omitsOversized bool) (bytes int64, ok bool) {
	select {
	case e.estimating <- struct{}{}:
		defer func() { <-e.estimating }()
	case <-ctx.Done():
		return 0, true
	}
	s := sample{extractor: newExtractor(def), maxBytes: int(min(maxSampleBytes, maxDocumentBytes(room))), omitsOversized: omitsOversized}
	s.extractor.maxBytes = maxDocumentBytes(room)
	for w := walkOf(shard.All()); w.from < w.to && ctx.Err() == nil; {
		e.onWorker(ctx, func() {
			v := e.Machine.PinState(nil)
			defer v.Close()
			s.visit(v, &w)
		})
	}
	e.largeDocument.Lock()
	defer e.largeDocument.Unlock()
	return s.extrapolate(room, e.Machine.PaceAllocations)
}

// A sample holds the first covered keys of a walk, which are in the order of their hashes.
type sample struct {
	extractor *extractor
	changes   []change
	bytes     int
	maxBytes  int
	keys      int // that have a prefix of the index

	omitsOversized bool
}

func (s *sample) full() bool { return len(s.changes) >= maxSampleKeys || s.bytes >= s.maxBytes }

// visit advances w by one stride.
func (s *sample) visit(v *fsm.PinnedState, w *walk) {
	view, count := openKeys(v), strideKeys
	if s.full() {
		count = strideVisits
	}
	w.from = v.Keys.EachCollection(w.from, w.to, count, func(key []byte) {
		if !covers(s.extractor.def, key) {
			return
		}
		if s.keys++; !s.full() {
			c, size := s.extractor.extract(view, string(key))
			s.changes, s.bytes = append(s.changes, c), s.bytes+size
		}
	})
}

// extrapolate indexes the sample, and calls pace before each stride.
func (s *sample) extrapolate(room int64, pace func()) (bytes int64, ok bool) {
	if len(s.changes) == 0 {
		return 0, true
	}
	def, scale := *s.extractor.def, float64(s.keys)/float64(len(s.changes))
	def.Fields = slices.Clone(def.Fields)
	for i := range def.Fields { // vector indexes grow in large steps, but know their own size
		if f := &def.Fields[i]; f.Type == schema.Vector {
			bytes += vector.Config(f.Vector).Estimate(int(scale * float64(s.takeVectors(i))))
			*f = schema.Field{Type: schema.Numeric}
		}
	}
	ix, err := index.New(&def)
	if err != nil {
		return bytes, true
	}
	// The first half of the sample pays for the common words, so the second half tells more about the other keys.
	b, half := build{index: ix, extractor: s.extractor}, len(s.changes)/2
	var first int64
	for i := range s.changes {
		if i%strideKeys == 0 {
			pace()
		}
		if i == half {
			first = b.bytes()
		}
		if b.apply(s.changes[i : i+1]); len(b.oversized) > 0 && !s.omitsOversized || b.bytes() > max(room, maxDocumentBytes(0)) {
			return 0, false
		}
	}
	perKey := float64(b.bytes()-first) / float64(len(s.changes)-half)
	return bytes + b.bytes() + int64(perKey*float64(s.keys-len(s.changes))), true
}

// takeVectors removes the vectors of a field from the sample, and returns their number.
func (s *sample) takeVectors(field int) (n int) {
	for _, c := range s.changes {
		if c.covered {
			n += len(c.doc.Values[field].Vectors)
			c.doc.Values[field] = index.Value{}
		}
	}
	return n
}
