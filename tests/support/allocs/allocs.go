// Package allocs audits the memory that commands use. It amplifies ordinary calls and their data; see package amplify.
// It fails a test if a call's peak memory exceeds the size of its input plus the memory that it reserved by more than a
// small factor. It has no special case for any command.
//
// Most amplified calls are cheap or invalid. The audit therefore runs them all at a small size, and then runs only
// those that allocate the most at growing sizes. It measures the whole process, in which nothing else may run.
package allocs

import (
	"cmp"
	"math/rand/v2"
	"net"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/cputime"
	"github.com/raftkv/raftkv/tests/support/gen/amplify"
)

// A call may use the sum of three amounts: inputFactor times its input, which the server's limit on requests keeps
// free; reservedFactor times the memory that it reserved; and slack, for small work and replies that need no
// reservation.
const inputFactor, reservedFactor, slack = 4, 2, 3 << 20

// The free memory of a trial. With littleFree, a large call must be refused before it allocates. With muchFree, the
// call may run, and its reservation must cover what it allocates.
const littleFree, muchFree = 2 << 20, 48 << 20

const (
	screenSize = 4000
	// maxStepTime ends the growth of a call that is slow, such as one on many large operands.
	maxStepTime = 50 * time.Millisecond
)

// sizes lie just below the usual limits on the length of a text.
var sizes = []int{16_000, 60_000, 250_000, 1_000_000}

// A Server is the subject of an audit. It runs in this process.
type Server interface {
	// Serve returns when it has closed the connection.
	Serve(net.Conn)
	// Limit waits for background work to finish, and then limits the following commands to free bytes of memory.
	Limit(free int64)
	// Reserved returns the memory that commands have asked for since Limit.
	Reserved() int64
	// Data returns the size of the keyspace.
	Data() int64
}

// An Audit examines samples. All fields are required.
type Audit struct {
	Start func(*testing.T) Server // the server must stop when the test ends
	Rand  *rand.Rand
	// Screened is the most amplifications that are tried at a small size for each shape of a sample's data. Grown is
	// the most trials of a sample that then run at large sizes.
	Screened, Grown int
}

// Run fails t if an amplification of s takes too much memory.
func (a *Audit) Run(t *testing.T, s Sample) {
	if !CanMeasure() {
		t.Fatal("the process must start with GODEBUG=" + Debug)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // for speed
	r := &run{Audit: a, t: t, sample: s, server: a.Start(t)}
	for _, greedy := range r.screen() {
		other := greedy
		other.path, other.free = []path{inScript, inTransaction, restricted}[a.Rand.IntN(3)], littleFree
		if !r.grow(greedy) || !r.grow(other) {
			return
		}
	}
}

// A run is the audit of one sample.
type run struct {
	*Audit
	t      *testing.T
	sample Sample
	server Server
	loaded string // the setup whose data the server holds, or ""
}

// usage is what one call has taken, in bytes.
type usage struct {
	size                   int // of the trial
	taken, input, reserved int64
	reply                  string
}

func (u usage) excess() int64 { return u.taken - inputFactor*u.input - reservedFactor*u.reserved }

// screen returns the trials that allocate the most at a small size. It keeps at most one trial for each combination of
// data shape and kind of amplification.
func (r *run) screen() (trials []trial) {
	type scored struct {
		trial
		excess int64
	}
	var best []scored
	calls, shapes := amplify.All(r.sample.Args, r.sample.names()), r.shapes()
	r.measure(shapes[0], screenSize, allocated) // fills caches
	ordinary := r.measure(shapes[0], screenSize, allocated).excess()
	for _, t := range shapes {
		r.Rand.Shuffle(len(calls), func(i, j int) { calls[i], calls[j] = calls[j], calls[i] })
		first := len(best)
		for _, t.call = range append([]amplify.Call{t.call}, calls[:min(r.Screened, len(calls))]...) {
			excess := r.measure(t, screenSize, allocated).excess() - ordinary
			if i := slices.IndexFunc(best[first:], func(s scored) bool { return s.call.Kind == t.call.Kind }); i < 0 {
				best = append(best, scored{t, excess})
			} else if excess > best[first+i].excess {
				best[first+i] = scored{t, excess}
			}
		}
	}
	slices.SortStableFunc(best, func(a, b scored) int { return cmp.Compare(b.excess, a.excess) })
	for _, s := range best[:min(r.Grown, len(best))] {
		if mayExceed(s.excess, screenSize) {
			trials = append(trials, s.trial)
		}
	}
	return trials
}

// mayExceed reports whether the excess measured at size would be above slack at the largest size, if it grew linearly.
func mayExceed(excess int64, size int) bool { return excess*int64(slices.Max(sizes)/size) > slack }

// shapes returns the unchanged call with its own data, and with the largest data of each shape: many keys, many writes to
// one key, many members, long members, a large capacity and a long key.
func (r *run) shapes() []trial {
	base := trial{call: amplify.Plain(r.sample.Args), path: direct, free: muchFree}
	if c := r.sample.Command; c.Group == spec.Scripting && c.Kind == spec.Write && c.HasKeys() {
		base.free = littleFree // a script's undo log may take all that is free, and Reserved does not show it
	}
	for _, args := range r.sample.Setup {
		base.data = append(base.data, write{call: amplify.Plain(args)})
	}
	var groups [5][]trial
	for i, args := range r.sample.Setup {
		for at := 1; at < len(args); at++ {
			groups[min(at-1, 1)] = append(groups[min(at-1, 1)], base.with(i, write{amplify.Plain(args), at}))
		}
		for _, call := range amplify.All(args, 2) {
			if kind := slices.Index([]amplify.Kind{amplify.Arguments, amplify.Text, amplify.Count}, call.Kind); kind >= 0 {
				groups[2+kind] = append(groups[2+kind], base.with(i, write{call: call}))
			}
		}
	}
	size := func(t trial) int64 {
		r.load(t.setup(screenSize))
		return r.server.Data()
	}
	shapes, ordinary := []trial{base}, size(base)
	for _, group := range groups {
		best, largest := -1, ordinary+screenSize/16
		for _, i := range r.Rand.Perm(len(group))[:min(r.Screened, len(group))] {
			if n := size(group[i]); n > largest {
				best, largest = i, n
			}
		}
		if best >= 0 {
			shapes = append(shapes, group[best])
		}
	}
	if s := &r.sample; s.Command.HasOneKey() && len(s.Args) > s.names() {
		base.longKey = s.Args[s.names()]
		shapes = append(shapes, base)
	}
	return shapes
}

// grow runs a trial at growing sizes, and then measures its peak memory at the size with the largest excess. It reports
// whether the trial has passed.
func (r *run) grow(t trial) bool {
	var worst usage
	for _, size := range sizes {
		var u usage
		took := cputime.Of(func() { u = r.measure(t, size, allocated) })
		if u.excess() > worst.excess() {
			worst = u
		}
		if took > maxStepTime || !mayExceed(u.taken-inputFactor*u.input, size) {
			break
		}
	}
	if worst.excess() <= slack {
		return true
	}
	u := r.measure(t, worst.size, func(f func()) int64 { return peak(f, worst.taken) })
	if u.excess() > slack {
		r.t.Errorf("%s: at size %d, took %d KiB for an input of %d KiB and a reservation of %d KiB; replied %q",
			t, u.size, u.taken>>10, u.input>>10, u.reserved>>10, u.reply)
	}
	return u.excess() <= slack
}

// measure runs a trial once. An admin command may reconfigure the server, so it runs on a new server.
func (r *run) measure(t trial, size int, meter func(func()) int64) (u usage) {
	if c := r.sample.Command; c.Flags&spec.Admin == 0 || c.Unavailable {
		return r.measureHere(t, size, meter)
	}
	r.t.Run("", func(sub *testing.T) {
		u = (&run{t: sub, sample: r.sample, server: r.Start(sub)}).measureHere(t, size, meter)
	})
	return u
}

func (r *run) measureHere(t trial, size int, meter func(func()) int64) (u usage) {
	if r.load(t.setup(size)); r.sample.Command.Kind == spec.Write || t.path == inScript {
		r.loaded = ""
	}
	request, input := t.request(size)
	request += "QUIT\r\n"
	r.server.Limit(t.free)
	before := r.server.Data()
	u.taken = meter(func() {
		c := newClient(request, time.Duration(size)*time.Microsecond/2)
		r.server.Serve(c)
		u.reply = string(c.reply)
	})
	// The keyspace's growth counts as reserved, because the server checks it against the capacity.
	u.size, u.input, u.reserved = size, input, min(r.server.Reserved()+max(r.server.Data()-before, 0), t.free)
	if r.sample.Command.Kind == spec.Write && slices.ContainsFunc(t.data, func(w write) bool { return w.call.Kind == amplify.Count }) {
		// A value created with a large capacity counts in full from the start, but allocates its pages only when they
		// are first written. This call may be that write.
		u.reserved += before
	}
	return u
}

// load runs a setup, unless the server still has its data.
func (r *run) load(setup string) {
	const free = 16 << 20
	if setup != r.loaded {
		r.server.Limit(free)
		r.server.Serve(newClient(setup+"QUIT\r\n", time.Minute))
		r.loaded = setup
	}
}
