package batch

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
)

// addGroup queues one proposal for each name. A name that ends in "s" is a script.
func addGroup(q *Queue, names ...string) {
	var ps []api.Proposal
	for _, name := range names {
		p := one(func(error) {})[0]
		p.Commands[0].Args[1] = []byte(name)
		if name[len(name)-1] == 's' {
			p.Commands[0].Caller = &entry.Caller{Cost: 1}
		}
		ps = append(ps, p)
	}
	q.Add(ps, time.Now())
}

func TestDeferOrder(t *testing.T) {
	for name, tt := range map[string]struct {
		groups [][]string // the first proposal uses up the budget
		want   []string
	}{
		"the expensive connection goes last": {[][]string{{"a1", "a2", "a3"}, {"b1s", "b2"}, {"c"}}, []string{"b1s", "b2", "c", "new", "a2", "a3"}},
		"after a script, scripts go last":    {[][]string{{"a1s", "a2s"}, {"b1s", "b2"}, {"c"}}, []string{"c", "new", "b1s", "b2", "a2s"}},
	} {
		q := New(1<<20, upTo(1<<20), nil)
		for _, names := range tt.groups {
			addGroup(q, names...)
		}
		items := q.Take(1 << 20)
		addGroup(q, "new")
		q.Defer(items[1:], items[0])
		var got []string
		for _, it := range q.Take(1 << 20) {
			got = append(got, string(it.Commands[0].Args[1]))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestDeferAfterClose(t *testing.T) {
	q := New(1<<20, upTo(1<<20), nil)
	var got error
	q.Add(one(func(err error) { got = err }), time.Now())
	items := q.Take(1 << 20)
	q.Close(api.ErrShutdown)
	if q.Defer(items, nil); !errors.Is(got, api.ErrShutdown) {
		t.Errorf("got %v, want %v", got, api.ErrShutdown)
	}
}
