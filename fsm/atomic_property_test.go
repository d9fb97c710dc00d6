package fsm

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

var limitReply = regexp.MustCompile(`^-.*?(OOM|script (?:takes|adds|needs|writes)|transaction-max-steps|longer than)`)

// compareUnits returns the first difference. The limited Machine also has a replica, which writes no replies
// and no backlog, and is often restored or writing a snapshot.
func compareUnits(t *testing.T, seed, version uint64, outcomes map[string]int) error {
	g, limited, free := newGenerator(seed), observe(rigAt(t, version)), observe(rigAt(t, version))
	limited.system(system.SettingsSet(system.Value{Name: system.ScriptMaxSteps, N: 100_000}),
		system.SettingsSet(system.Value{Name: system.TransactionMaxSteps, N: 4 << (seed % 8 * 2)}))
	free.apply()
	for _, name := range []string{"hash-max-listpack-entries", "set-max-intset-entries", "set-max-listpack-entries", "zset-max-listpack-entries"} {
		limited.set(name, int64(seed%3*8)) // reach the large encodings
		free.set(name, int64(seed%3*8))
	}
	replica := follower{Machine: limited.copy()}
	for g.memory = limited.m.replies; limited.index < 120; {
		p, before := g.unit(), limited.m.usageHash
		g.now += g.Int64N(20)
		b := entry.Batch{Version: uint16(version), ID: g.Uint64(), Now: g.now, Budget: limited.withRoom(1 << 20), Proposals: []entry.Proposal{p}}
		reply, output := limited.applyObserved(b)
		switch g.IntN(8) {
		case 0:
			replica.Machine = (&rig{t: t, m: replica.Machine}).copy()
		case 1, 2:
			defer replica.Snapshot().Release()
		}
		replica.usageHash = before
		replica.apply(t, limited.m.Applied(), entry.Append(nil, &b))

		outcome := map[bool]string{false: "single ", true: "transaction "}[p.Atomic]
		limit := limitReply.FindStringSubmatch(reply)
		if b.Budget = (entry.Limits{}); limit == nil {
			outcome += "ran"
		} else {
			outcome, b.Proposals = outcome+limit[1], nil
		}
		outcomes[outcome]++
		wantReply, wantOutput := free.applyObserved(b)
		if limit != nil {
			free.m.keys.SetCounter(limited.m.keys.Counter()) // versions are never reused
			if wantReply = reply; !p.Atomic {
				free.m.scripts.Cache = limited.copy().scripts.Cache // as in Redis, EVAL caches a script that fails
			}
		}
		switch state := dataOf(t, limited.m); {
		case !bytes.Equal(state, dataOf(t, free.m)) || limited.m.Bytes() != free.m.Bytes():
			return fmt.Errorf("%s: the state differs after %s", outcome, commandLines(p))
		case reply != wantReply || output != wantOutput:
			return fmt.Errorf("%s: %s\n got %.500q %.1000q\nwant %.500q %.1000q", outcome, commandLines(p), reply, output, wantReply, wantOutput)
		case !bytes.Equal(state, dataOf(t, replica.Machine)) || replica.usageHash != limited.m.usageHash:
			return fmt.Errorf("%s: the replica differs after %s", outcome, commandLines(p))
		}
	}
	return nil
}

// unit generates a command or a transaction, which often includes costly work.
func (g *generator) unit() entry.Proposal {
	p, n := entry.Proposal{Atomic: g.IntN(3) > 0}, 1
	if p.Atomic {
		n += g.IntN(16)
	}
	for range n {
		c := g.command()
		switch g.IntN(8 + 3*n) {
		case 0:
			c = entry.Command{Args: words("SETRANGE k1 3000000 x")}
		case 1:
			text := "pcall(function() " + g.script() + " end) redis.call('publish', 'c', 'm') " +
				[]string{"", "for i = 1, 2e5 do end", "redis.pcall('setrange', 'k2', 3e6, 'x')"}[g.IntN(3)]
			if c = (entry.Command{Args: [][]byte{[]byte("EVAL"), []byte(text), []byte("0")}}); g.IntN(2) == 0 {
				c = g.prefixed(c)
			}
		}
		if name := string(c.Args[0]); strings.HasPrefix(name, "EVAL") || strings.HasPrefix(name, "FCALL") {
			c.Read = false // as the server does in a transaction that writes
		}
		p.Commands = append(p.Commands, c)
	}
	return p
}

func commandLines(p entry.Proposal) (text string) {
	for _, c := range p.Commands {
		text += fmt.Sprintf("\n\t%.200q", c.Args)
	}
	return text
}

// dataOf returns m's snapshot without the settings.
func dataOf(t *testing.T, m *Machine) []byte {
	s := m.Snapshot()
	defer s.Release()
	s.state.System = nil
	return written(t, s)
}

// observed records all that a Machine reports besides replies.
type observed struct {
	*rig
	entry.Observer
	changes *backlog.Reader
	output  strings.Builder
}

func observe(r *rig) *observed {
	o := &observed{rig: r, changes: follow(r.t, r.m)}
	r.m.Listen(func(events []Event) { fmt.Fprintln(&o.output, "events", events) })
	r.m.OnNotifications(keyspace.ValidClassMask&^keyspace.Misses, func(_ Class, list []Notification) { fmt.Fprintln(&o.output, "notifications", list) })
	r.m.OnSignals(o)
	r.m.OnNotice(func(n *Notice) { fmt.Fprintln(&o.output, "flushes", n.Flushes) })
	return o
}

func (o *observed) Any() bool                         { return true }
func (o *observed) Signal(signals []Signal)           { fmt.Fprintln(&o.output, "signals", signals) }
func (o *observed) Ran(int, [][]byte, string, uint32) {}
func (o *observed) Published(_ bool, channel, payload []byte) {
	fmt.Fprintf(&o.output, "message %s %s\n", channel, payload)
}

// applyObserved applies an entry of at most one proposal.
func (o *observed) applyObserved(b entry.Batch) (reply, output string) {
	o.output.Reset()
	w := resp.NewWriter(2, nil)
	if b.Proposals = slices.Clone(b.Proposals); len(b.Proposals) > 0 {
		p := &b.Proposals[0]
		p.Commands, p.Between = slices.Clone(p.Commands), func(next int) { fmt.Fprintln(&o.output, "before", next) }
		for j, c := range p.Commands {
			if p.Commands[j].Caller = (&entry.Caller{Observer: o}); c.Caller != nil {
				p.Commands[j].Caller.User = c.Caller.User
			}
		}
	}
	o.index++
	o.m.Apply(Position{Index: o.index, Term: 1}, &b, []*resp.Writer{w}[:len(b.Proposals)])
	return short(w), o.output.String() + effectsOf(o.t, o.changes)
}
