package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// The reply to PUBLISH in a script depends only on the entry and the cluster version.
func TestScriptPublishReply(t *testing.T) {
	const now, before = feature.ScriptPublish, feature.ScriptPublish - 1
	for _, tt := range []struct {
		cluster     uint64
		entry       uint16
		subscribers bool
		want        string
	}{
		{now, now, false, ":0"},
		{now, now, true, ":1"},
		{now, before, false, ":1"},
		{before, before, true, ":0"},
	} {
		r, w := rigAt(t, tt.cluster), resp.NewWriter(2, nil)
		p := entry.Proposal{Commands: writes("EVAL return(redis.call('PUBLISH','c','m')) 0")}
		b := &entry.Batch{Version: tt.entry, Now: r.now, Subscribers: tt.subscribers, Proposals: []entry.Proposal{p}}
		r.m.Apply(Position{Index: r.index + 1, Term: 1}, b, []*resp.Writer{w})
		if got := short(w); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
