package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Redis 8.10 refuses a field without a name, but applications may already create one here.
func TestEmptyFieldNames(t *testing.T) {
	r := &rig{t: t, m: New(), now: start, index: 1}
	w := resp.NewWriter(2, nil)
	r.m.Apply(Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.Search810 - 1, ID: 1, Now: start, Proposals: []entry.Proposal{
		{System: true, Commands: []entry.Command{system.ClusterInit("test"), system.ClusterVersion(feature.Search810 - 1)}},
		{Commands: writes(`FT.CREATE old SCHEMA "" TAG`)},
	}}, []*resp.Writer{nil, w})
	r.want("before the version", short(w), "+OK")
	r.system(system.ClusterVersion(feature.Newest))
	r.m = r.copy()
	for _, step := range [][2]string{
		{"FT.ALTER old SCHEMA ADD t TEXT", "+OK"},
		{"FT.SYNUPDATE old g a b", "+OK"},
		{`FT.CREATE j SCHEMA "" TAG`, "+OK"},
		{`FT.CREATE k SCHEMA f AS "" TAG`, "+OK"},
		{`FT.CREATE i SCHEMA "" AS f TAG`, "+OK"},
		{`FT.ALTER i SCHEMA ADD t TEXT "" TAG`, "+OK"},
	} {
		r.want(step[0], r.do(step[0]), step[1])
	}
}
