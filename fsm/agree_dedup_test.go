package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// prefixed adds prefixes to c, repeats an earlier prefixed command, or generates a session command.
func (g *generator) prefixed(c entry.Command) entry.Command {
	session := g.session()
	switch {
	case session == "none" && g.IntN(4) > 0, g.IntN(12) == 0:
		options := [...]string{"", "", "PX 30", "EX 100", "EX 0", "CLOSE " + session}[g.IntN(6)]
		return entry.Command{Args: words("RAFT.SESSION " + options), Caller: g.user()}
	case len(g.sent) > 0 && g.IntN(4) == 0:
		return g.sent[g.IntN(len(g.sent))]
	}
	once := fmt.Sprint("RAFT.ONCE ", session, " ", g.IntN(300))
	prefix := [...]string{once, once, once, once + " RAFT.FENCE", "RAFT.FENCE", fmt.Sprint(resp.Idempotent, " ", g.IntN(50))}[g.IntN(6)]
	c = entry.Command{Args: append(words(prefix), c.Args...), Caller: g.user()}
	g.sent = append(g.sent, c)
	return c
}

func (g *generator) user() *entry.Caller {
	if g.IntN(20) == 0 {
		return nil
	}
	return &entry.Caller{User: []byte("default")}
}

// session returns the id of one of the proposer's sessions, if it has any.
func (g *generator) session() string {
	names, f := []string{}, g.memory.Freeze()
	defer f.Release()
	f.Parts(func(part []byte) bool {
		if part[0] == 2 {
			names = append(names, generic.SessionName(binary.BigEndian.Uint64(part[1:])))
		}
		return part[0] <= 2
	})
	if len(names) == 0 {
		return "none"
	}
	return names[g.IntN(len(names))]
}

// RAFT.ONCE returns the inner command's reply, on the first attempt and on retries, in both
// protocols.
func TestStoredRepliesMatchOriginals(t *testing.T) {
	g := newGenerator(5)
	plain2, plain3, kept := newRig(t), newRig(t), newRig(t)
	session := kept.open("")
	plain2.apply()
	plain3.apply()
	run := func(r *rig, proto int, args [][]byte) []byte {
		r.index++
		w := resp.NewWriter(proto, nil)
		p := entry.Proposal{Commands: []entry.Command{{Args: args}}}
		r.m.Apply(Position{r.index, 1}, &entry.Batch{Version: feature.Newest, ID: r.index, Now: r.now, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
		return w.Bytes()
	}
	rounds, compared := tier.Size(2000, 8000), 0
	for seq := 1; seq <= rounds; seq++ {
		args := g.command().Args
		prefixed := append(words(fmt.Sprint("RAFT.ONCE ", session, " ", seq)), args...)
		if _, err := kept.m.Lookup(prefixed); err != nil {
			continue
		}
		// A script that is rolled back runs again on a retry, which advances TIME within a millisecond.
		kept.now++
		plain2.now, plain3.now = kept.now, kept.now
		want := [...][]byte{2: run(plain2, 2, args), 3: run(plain3, 3, args)}
		for _, proto := range []int{2 + seq%2, 3 - seq%2} {
			if got := run(kept, proto, prefixed); !bytes.Equal(got, want[proto]) && len(want[3]) < 200_000 {
				t.Fatalf("%.200q in RESP%d:\n got %.300q\nwant %.300q", args, proto, got, want[proto])
			}
		}
		plain2.index, plain3.index = kept.index, kept.index
		compared++
	}
	if compared < rounds*5/8 {
		t.Errorf("only %d commands were compared", compared)
	}
}
