// Package scripts is a differential test of Lua scripting. It generates random programs with
// arithmetic, strings, tables, functions, errors and commands, and runs each on a Machine and on a
// real Redis. Replies must match byte for byte, as must a digest of all keys after each script.
// Programs that differ are minimized.
package scripts

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/supported"
)

// Options configures Run.
type Options struct {
	Redis    *realredis.Server
	Scripts  int           // how many to run
	Seed     uint64        // determines the scripts
	MaxDiffs int           // stop after this many scripts differ
	Out      io.Writer     // where differences are printed
	Tiering  *peer.Tiering // may be nil
}

// Result summarizes a run.
type Result struct {
	Scripts   int
	Failed    int // ended with an error
	Differing int
}

// Summary formats the result.
func (r *Result) Summary() string {
	text := fmt.Sprintf("%d scripts, %d of them ended with an error\n", r.Scripts, r.Failed)
	if r.Differing > 0 {
		return text + fmt.Sprintf("DIFFERENT: %d scripts\n", r.Differing)
	}
	return text + "no difference\n"
}

// server runs a command and returns its reply as RESP.
type server interface {
	Do(args [][]byte) ([]byte, error)
}

// machine adapts a Machine to the server interface.
type machine struct {
	*peer.Machine
	proto int
}

func (m *machine) Do(args [][]byte) ([]byte, error) {
	switch string(args[0]) {
	case "HELLO":
		m.proto = int(args[1][0] - '0')
		return nil, nil
	case "CONFIG":
		n, err := strconv.ParseInt(string(args[3]), 10, 64)
		if err != nil {
			return nil, err
		}
		return nil, m.Set(string(args[2]), n, time.Now().UnixMilli())
	}
	return m.Machine.Do(peer.Call{Proto: m.proto, Now: time.Now().UnixMilli(), Args: args})
}

// Run compares scripts and prints those that differ.
func Run(o Options) (*Result, error) {
	m, err := o.Tiering.NewMachine()
	if err != nil {
		return nil, err
	}
	return run(o, &machine{m, 2}, m.Specs())
}

// groupSize is the number of scripts that share a keyspace.
const groupSize = 10

func run(o Options, ours server, specs []spec.Command) (*Result, error) {
	c, err := o.Redis.Dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	p := pair{ours: ours, theirs: c, specs: specs}
	known, err := supported.Query(c)
	if err != nil {
		return nil, err
	}
	p.has = known.Has
	info, err := c.Do([][]byte{[]byte("INFO"), []byte("server")})
	if err != nil {
		return nil, err
	}
	p.valkey = bytes.Contains(info, []byte("server_name:valkey"))
	for _, form := range []string{"hash-max-listpack", "set-max-listpack", "zset-max-listpack"} { // hash table order is unspecified
		for _, limit := range []string{"-entries", "-value"} {
			if _, err := p.both("CONFIG", "SET", form+limit, "100000"); err != nil {
				return nil, err
			}
		}
	}
	r := &Result{}
	for n := uint64(0); r.Scripts < o.Scripts && r.Differing < o.MaxDiffs; n++ {
		if err := r.group(&o, &p, n); err != nil {
			return nil, fmt.Errorf("seed %d, scripts from %d on: %w", o.Seed, n*groupSize, err)
		}
	}
	return r, nil
}

// group runs scripts on the same keys until one differs.
func (r *Result) group(o *Options, p *pair, n uint64) error {
	p.proto = []byte{'2' + byte(n%2)}
	if err := p.fresh(); err != nil {
		return err
	}
	if n%100 == 0 { // only occasionally, because it takes a millisecond
		if _, err := p.both("SCRIPT", "FLUSH"); err != nil {
			return err
		}
	}
	var before []program
	commands := p.newCommands(o.Seed<<32 + n)
	for i := range uint64(groupSize) {
		before = append(before, makeProgram(o.Seed, n*groupSize+i, commands))
		d, err := p.run(before[i])
		if err != nil {
			return fmt.Errorf("%w in\n%s", err, strings.Join(before[i], "\n"))
		}
		r.Scripts++
		if bytes.HasPrefix(d.theirs, []byte("-")) {
			r.Failed++
		}
		if d.same() {
			continue
		}
		if bytes.Contains(d.ours, []byte("script-max-memory")) { // Redis has no such limit, and the keys now differ
			return nil
		}
		r.Differing++
		if before, d, err = p.shorten(before, d); err != nil {
			return err
		}
		fmt.Fprintf(o.Out, "# seed %d, script %d, RESP%s\n", o.Seed, n*groupSize+i, p.proto)
		for _, script := range before {
			fmt.Fprintf(o.Out, "EVAL %q %s\n", strings.Join(script, "\n"), strings.Join(arguments, " "))
		}
		fmt.Fprintf(o.Out, "# theirs %.2000q\n# ours   %.2000q\n\n", d.theirs, d.ours)
		return nil
	}
	return nil
}

// outcome holds both sides' replies to a script or, if the replies match, their keyspace digests.
type outcome struct{ ours, theirs []byte }

func (d outcome) same() bool { return bytes.Equal(d.ours, d.theirs) }

// Valkey rewords some script errors.
var (
	renamed = strings.NewReplacer(
		"ERR Command arguments must be", "ERR Lua redis lib command arguments must be",
		"calling command from script", "calling Redis command from script",
		"ERR Unknown command called", "ERR Unknown Redis command called",
		"ERR This command is not", "ERR This Redis command is not",
		"an ID or '$' must be", "an ID, '+', or '$' must be", // Redis 7.4 added XREAD +
	)
	lengths = regexp.MustCompile(`\$\d+\r\n`)
)

// likeRedis normalizes known differences. Strings containing NaN are not compared, because its sign
// depends on the C library.
func (d *outcome) likeRedis() {
	if bytes.Contains(bytes.ToLower(d.theirs), []byte("nan")) {
		d.ours = d.theirs
		return
	}
	for _, reply := range []*[]byte{&d.ours, &d.theirs} {
		*reply = []byte(renamed.Replace(string(lengths.ReplaceAll(*reply, nil))))
	}
}

// pair is the two sides.
type pair struct {
	ours, theirs server
	valkey       bool // the reference is Valkey
	proto        []byte
	specs        []spec.Command                   // our command declarations
	has          func(command, token string) bool // what the reference supports
}

// arguments are the keys and arguments of all scripts.
var arguments = []string{"2", "s0", "h1", "7", "abc", "-2.5"}

func (p *pair) run(script program) (outcome, error) {
	d, err := p.both(append([]string{"EVAL", strings.Join(script, "\n")}, arguments...)...)
	if err != nil || !d.same() {
		return d, err
	}
	digests, err := p.both("DEBUG", "DIGEST")
	if err == nil && !digests.same() {
		return digests, nil
	}
	return d, err
}

func (p *pair) both(words ...string) (d outcome, err error) {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	if d.theirs, err = p.theirs.Do(args); err != nil {
		return d, fmt.Errorf("the real Redis: %w", err)
	}
	d.ours, err = p.ours.Do(args)
	if p.valkey && !d.same() {
		d.likeRedis()
	}
	return d, err
}

// fresh empties both sides.
func (p *pair) fresh() error {
	if _, err := p.both("HELLO", string(p.proto)); err != nil {
		return err
	}
	_, err := p.both("FLUSHALL")
	return err
}

// shorten removes scripts, and then lines, as long as the last script still differs.
func (p *pair) shorten(scripts []program, d outcome) ([]program, outcome, error) {
	try := func(fewer []program) (differs bool, err error) {
		if err = p.fresh(); err != nil {
			return false, err
		}
		for i, script := range fewer {
			now, err := p.run(script)
			if err != nil {
				return false, err
			}
			if !now.same() {
				if i < len(fewer)-1 {
					return false, nil
				}
				scripts, d = fewer, now
				return true, nil
			}
		}
		return false, nil
	}
	for i := 0; i < len(scripts)-1; {
		ok, err := try(slices.Delete(slices.Clone(scripts), i, i+1))
		if err != nil {
			return nil, d, err
		}
		if !ok {
			i++
		}
	}
	for i := range scripts {
		for size := len(scripts[i]) / 2; size > 0; size /= 2 {
			for at := 0; at+size <= len(scripts[i]); {
				fewer := slices.Clone(scripts)
				fewer[i] = slices.Delete(slices.Clone(fewer[i]), at, at+size)
				ok, err := try(fewer)
				if err != nil {
					return nil, d, err
				}
				if !ok {
					at += size
				}
			}
		}
	}
	return scripts, d, nil
}
