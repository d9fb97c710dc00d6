package compat

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// sequence is a list of commands that begins with empty databases.
type sequence struct {
	seed, number uint64
	proto        int
	reload       int // restore the Machine from its snapshot every reload steps; 0 means never
	check        bool
	steps        []step
}

// step is one command.
type step struct {
	args     [][]byte
	blocking bool // wrapped in its own transaction, so it does not block
	check    bool // only checks state
}

func (s *sequence) title() string {
	return fmt.Sprintf("seed %d, sequence %d, RESP%d", s.seed, s.number, s.proto)
}

// sequence generates the next sequence. Half of all sequences lower the limits of the compact
// encodings, and a third contain transactions.
func (r *rig) sequence(seed, n uint64) *sequence {
	s := &sequence{seed: seed, number: n, proto: 2 + int(n%2), check: true}
	if r.gen.IntN(4) == 0 {
		s.reload = 1 + r.gen.IntN(40)
	}
	r.gen.Theme()
	low, transactions := r.gen.IntN(2) == 0, r.gen.IntN(3) == 0
	if low {
		for range 1 + r.gen.IntN(8) {
			r.setting(s, r.settings)
		}
	}
	later := slices.DeleteFunc(slices.Clone(r.settings), func(name string) bool { return name == crashes })
	for range 20 + r.gen.IntN(200) {
		switch {
		case r.gen.IntN(60) == 0:
			s.add("SELECT", []string{"0", "1", "0"}[r.gen.IntN(3)])
		case low && r.gen.IntN(50) == 0:
			r.setting(s, later)
		case transactions && r.gen.IntN(12) == 0:
			r.transaction(s)
		default:
			c, args := r.command()
			s.steps = append(s.steps, step{args: args, blocking: c.Flags&spec.Blocking != 0})
		}
	}
	return s
}

// command generates a command whose reply can be parsed. Valkey echoes an unknown FUNCTION LIST
// argument verbatim, so a newline in it would break the protocol.
func (r *rig) command() (*spec.Command, [][]byte) {
	for {
		if c, args := r.gen.Command(); (c.FullName() != "function|list" || !has(args, "\r\n")) && !repliesTwice(args) {
			return c, args
		}
	}
}

func (s *sequence) add(list ...string) { s.steps = append(s.steps, step{args: words(list...)}) }

// crashes is the setting that must not be lowered in the real Redis while there are streams.
// If a stream's node was made for 100 bytes, a limit of 40 and a longer entry crash
// 7.0.15 at the next XRANGE ("lpValidateNext(lp, &p, lpbytes)' is not true").
const crashes = "stream-node-max-bytes"

// setting changes one of the limits.
func (r *rig) setting(s *sequence, names []string) {
	name := names[r.gen.IntN(len(names))]
	s.add("CONFIG", "SET", name, strconv.FormatInt(r.gen.Setting(name), 10))
}

// transaction generates a transaction, often with watched keys and with commands between WATCH and
// MULTI that may modify them.
func (r *rig) transaction(s *sequence) {
	if r.gen.IntN(2) == 0 {
		watch := words("WATCH")
		for range 1 + r.gen.IntN(3) {
			watch = append(watch, r.gen.AnyKey())
		}
		s.steps = append(s.steps, step{args: watch})
		for range r.gen.IntN(4) {
			r.plain(s, false)
		}
		if r.gen.IntN(12) == 0 {
			s.add("UNWATCH")
		}
	}
	s.add("MULTI")
	for range r.gen.IntN(6) {
		r.plain(s, true)
		if r.gen.IntN(80) == 0 {
			s.add(strings.Fields(r.gen.Pick("MULTI", "WATCH k"))...)
		}
	}
	s.add(r.gen.Pick("EXEC", "EXEC", "EXEC", "EXEC", "EXEC", "EXEC", "DISCARD"))
}

// plain adds a command that is sent unmodified and whose reply can be compared after later state
// changes. Outside a transaction, it never picks a blocking command.
func (r *rig) plain(s *sequence, queued bool) {
	for {
		c, args := r.command()
		name, blocks := c.FullName(), c.Flags&spec.Blocking != 0
		if !needsState(name) && (queued || !blocks) && name != "pfcount" && !(name == "xadd" && has(args, "*")) {
			s.steps = append(s.steps, step{args: args, blocking: blocks})
			return
		}
	}
}

func has(args [][]byte, word string) bool {
	for _, a := range args {
		if strings.EqualFold(string(a), word) {
			return true
		}
	}
	return false
}

func words(list ...string) [][]byte {
	args := make([][]byte, len(list))
	for i, word := range list {
		args[i] = []byte(word)
	}
	return args
}

// settingsOf returns the numeric settings that both sides support.
func settingsOf(c *realredis.Conn) (names []string, err error) {
	for _, s := range system.Settings() {
		if s.Hidden || s.From == feature.ClusterMemory { // the servers count memory differently
			continue
		}
		raw, err := c.Do(words("CONFIG", "GET", s.Name))
		if err != nil {
			return nil, err
		}
		v, err := resp.Parse(raw)
		if err != nil || len(v.Elems) != 2 {
			continue
		}
		if _, err := strconv.ParseInt(v.Elems[1].Text(), 10, 64); err == nil {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("CONFIG GET: the real Redis has none of our settings")
	}
	return names, nil
}

// defaults resets all settings of the real Redis.
func (r *rig) defaults() error {
	args := words("CONFIG", "SET")
	for _, s := range system.Settings() {
		for _, name := range r.settings {
			if s.Name == name {
				args = append(args, words(name, strconv.FormatInt(s.Default, 10))...)
			}
		}
	}
	raw, err := r.conn.Do(args)
	if err == nil && string(raw) != replyOK {
		err = fmt.Errorf("%q: %q", args, raw)
	}
	return err
}
