package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func TestChainStopsWhereACommandMustBlock(t *testing.T) {
	chain := func(id uint64, lines ...string) entry.Proposal {
		return entry.Proposal{Chain: id, Commands: writes(lines...)}
	}
	blocked, reading := chain(1, "INCR n", "BLPOP full 0", "INCR n"), chain(1, "XREAD BLOCK 0 STREAMS s 0", "INCR n")
	blocked.Blocked, reading.Commands[0].Read = true, true
	tests := []struct {
		name string
		ps   []entry.Proposal
		want string // for each command, x if it is unserved
	}{
		{"data", []entry.Proposal{chain(1, "RPUSH q a", "BLPOP q 0", "INCR n")}, "..."},
		{"no data", []entry.Proposal{chain(1, "INCR n", "BLPOP q 0", "INCR n")}, ".xx"},
		{"later proposals", []entry.Proposal{chain(1, "BLPOP q 0"), chain(2, "INCR n"), chain(1, "INCR n", "RPUSH q a")}, "x.xx"},
		{"a logged read", []entry.Proposal{chain(1, "INCR n", "XREAD BLOCK 0 STREAMS s 0", "INCR n")}, ".xx"},
		{"a read that other replicas do not see", []entry.Proposal{reading}, ".."},
		{"commands that never block", []entry.Proposal{chain(1, "LPOP q", "XREAD STREAMS s 0", "BLPOP q soon", "INCR n")}, "...."},
		{"other clients come first", []entry.Proposal{blocked}, ".xx"},
		{"a client that is blocked in the entry", []entry.Proposal{
			{Waits: true, Blocked: true, Commands: writes("BLPOP q 0")}, chain(1, "INCR n", "RPUSH q a", "BLPOP q 0", "INCR n"),
		}, "...xx"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.do("RPUSH full a")
			r.apply(tt.ps...)
			var got strings.Builder
			for _, p := range tt.ps {
				for _, cmd := range p.Commands {
					got.WriteString(map[bool]string{false: ".", true: "x"}[cmd.Unserved])
				}
			}
			r.want("unserved commands", got.String(), tt.want)
			r.want("the effects", r.do("GET n", "LLEN q", "LLEN full"), "$1 1 :0 :1")
		})
	}
}

func TestChainIsIgnoredBelowItsVersion(t *testing.T) {
	r := newRig(t)
	b := &entry.Batch{Version: feature.Chains - 1, Now: r.now, Proposals: []entry.Proposal{{Chain: 1, Commands: writes("BLPOP q 0", "INCR n")}}}
	if decoded, err := entry.Decode(entry.Append(nil, b)); err != nil || decoded.Proposals[0].Chain != 0 {
		t.Errorf("got %+v, %v, want no chain", decoded, err)
	}
	r.index++
	r.m.Apply(Position{Index: r.index, Term: 1}, b, nil)
	r.want("the counter", r.do("GET n"), "$1 1")
}
