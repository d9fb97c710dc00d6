package compat

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/supported"
)

// Options configures Run.
type Options struct {
	Against  *realredis.Reference
	Commands int           // minimum number to run, excluding state checks
	Seed     uint64        // determines the commands
	Only     string        // restricts typed commands to one group or command
	MaxDiffs int           // stop after this many distinct commands differ
	Out      io.Writer     // where differences are printed
	Tiering  *peer.Tiering // may be nil
}

// Result summarizes a run.
type Result struct {
	Commands  int            // commands run
	ByProto   [4]int         // commands run, indexed by RESP version
	Queued    int            // commands run in a transaction
	Checks    int            // commands that only checked state
	Sequences int            // sequences run
	Ran       map[string]int // successful runs, by command
	Rarely    []string       // commands that succeeded in fewer than 1 of 20,000 runs
	Diverged  map[string]int // sequences that ended early, by reason
	LeftOut   []string       // commands not generated: Redis lacks them, or rules.go excludes them
	Differing map[string]int // sequences that ended in a difference, by command
}

// Run compares replies until o.Commands commands have run. It prints differences and counts them in
// the Result. An error means that the comparison could not run.
func Run(o Options) (*Result, error) {
	r, err := newRig(o.Against)
	if err != nil {
		return nil, err
	}
	defer r.close()
	r.tiering = o.Tiering
	return r.run(o)
}

// rig pairs a Machine with a real Redis.
type rig struct {
	ref      *realredis.Reference
	redis    *realredis.Server
	conn     *realredis.Conn
	ours     *peer.Machine
	tiering  *peer.Tiering
	specs    []spec.Command
	known    *supported.Commands
	settings []string // settings that both sides support
	result   Result
	gen      *gen.Generator
	// distort alters our replies, to test that differences are detected.
	distort func(args [][]byte, reply []byte) []byte
}

func newRig(ref *realredis.Reference) (*rig, error) {
	server, err := ref.Start()
	if err != nil {
		return nil, err
	}
	r := &rig{ref: ref, redis: server}
	if r.conn, err = server.Dial(); err == nil {
		r.known, err = supported.Query(r.conn)
	}
	if err == nil {
		r.settings, err = settingsOf(r.conn)
	}
	if err == nil {
		r.ours, err = peer.NewMachine()
	}
	if err != nil {
		r.close()
		return nil, err
	}
	r.specs = r.ours.Specs()
	r.result.Ran, r.result.Differing, r.result.Diverged = map[string]int{}, map[string]int{}, map[string]int{}
	return r, nil
}

func (r *rig) close() {
	if r.conn != nil {
		r.conn.Close()
	}
	r.redis.Stop()
}

func (r *rig) run(o Options) (*Result, error) {
	if err := r.generator(o); err != nil {
		return nil, err
	}
	for n := uint64(0); r.result.Commands < o.Commands && len(r.result.Differing) < o.MaxDiffs; n++ {
		s := r.sequence(o.Seed, n)
		d, err := r.play(s)
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s: %w: Redis exited during%s\n%s", s.title(), err, lines(s.steps), r.redis.WaitLog())
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.title(), err)
		}
		r.result.Sequences++
		if d == nil {
			continue
		}
		r.result.Differing[d.name]++
		if r.result.Differing[d.name] == 1 {
			if err := r.report(o.Out, s, d); err != nil {
				return nil, err
			}
		}
	}
	for _, c := range r.gen.Commands() {
		if name := c.FullName(); r.result.Ran[name] < 1+r.result.Commands/20_000 {
			r.result.Rarely = append(r.result.Rarely, fmt.Sprintf("%s (%d)", name, r.result.Ran[name]))
		}
	}
	return &r.result, nil
}

// generator creates a generator limited to the commands and options that Redis supports.
func (r *rig) generator(o Options) error {
	r.gen = gen.New(o.Seed, r.specs, func(command, token string) bool {
		if token != "" {
			return r.known.Has(command, token)
		}
		if leftOut[command] != "" || !r.known.Has(command, "") {
			r.result.LeftOut = append(r.result.LeftOut, command)
			return false
		}
		return true
	})
	r.gen.Now, r.gen.Long = time.Now().UnixMilli(), true
	return r.gen.Only(o.Only)
}

// difference is a pair of replies that differ more than the rules allow.
type difference struct {
	name         string // command name
	ours, theirs []byte
	log          []exchange // all exchanges up to the difference
}

// Summary formats the result.
func (r *Result) Summary() string {
	names := make([]string, 0, len(r.Differing))
	for name, n := range r.Differing {
		names = append(names, fmt.Sprintf("%s (%d)", name, n))
	}
	slices.Sort(names)
	good := 0
	for _, n := range r.Ran {
		good += n
	}
	text := fmt.Sprintf("%d commands (RESP2 %d, RESP3 %d; %d of them ran in transactions) and %d looks at the state in %d sequences; %d commands without an error, of %d names\n",
		r.Commands, r.ByProto[2], r.ByProto[3], r.Queued, r.Checks, r.Sequences, good, len(r.Ran))
	text += fmt.Sprintf("%d rules about allowed differences, %d of them end the sequence\n", len(rules)+len(undefinedCases)+len(divergences)+len(exceptions), len(undefinedCases))
	if len(r.LeftOut) > 0 {
		text += "left out: " + strings.Join(r.LeftOut, ", ") + "\n"
	}
	if len(r.Rarely) > 0 {
		text += "rarely without an error: " + strings.Join(r.Rarely, ", ") + "\n"
	}
	for _, why := range slices.Sorted(maps.Keys(r.Diverged)) {
		text += fmt.Sprintf("%d sequences ended early: %s\n", r.Diverged[why], why)
	}
	if len(names) > 0 {
		return text + "DIFFERENT: " + strings.Join(names, ", ") + "\n"
	}
	return text + "no difference\n"
}
