package clients

import (
	"slices"
	"testing"
)

type fakeClient struct {
	Member
	id       int64
	figures  Figures
	measured int
}

func (c *fakeClient) ID() int64 { return c.id }

func (c *fakeClient) Figures() Figures {
	c.measured++
	return c.figures
}

func (c *fakeClient) set(f Figures) {
	c.figures = f
	c.Invalidate()
}

func TestCensus(t *testing.T) {
	var census Census
	a, b := &fakeClient{id: 1}, &fakeClient{id: 2}
	a.Join(&census, a)
	b.Join(&census, b)
	for _, step := range []struct {
		name     string
		do       func()
		want     Totals
		resuming []int64
	}{
		{"both block", func() {
			a.set(Figures{Blocked: true, Timed: true, Input: 9, Memory: 10, Keys: []uint64{1, 2, 2}, EndsOnDeletion: true})
			b.set(Figures{Blocked: true, Watching: true, Input: 5, Output: 7, Memory: 20, Keys: []uint64{2, 3}})
		}, Totals{Blocked: 2, Timed: 1, Watching: 1, Memory: 30, MaxInput: 9, MaxOutput: 7, Keys: 3, DeletionKeys: 2}, nil},
		{"one resumes", func() { a.set(Figures{Resuming: true, Memory: 1}) },
			Totals{Blocked: 1, Watching: 1, Memory: 21, MaxInput: 5, MaxOutput: 7, Keys: 2}, []int64{1}},
		{"it leaves while it still changes", func() {
			a.Leave()
			a.set(Figures{Blocked: true})
		}, Totals{Blocked: 1, Watching: 1, Memory: 20, MaxInput: 5, MaxOutput: 7, Keys: 2}, nil},
		{"both have left", func() {
			a.Leave()
			b.Leave()
		}, Totals{}, nil},
	} {
		step.do()
		if got, resuming := census.Totals(), census.Resuming(); got != step.want || !slices.Equal(resuming, step.resuming) {
			t.Errorf("%s: got %+v and %v, want %+v and %v", step.name, got, resuming, step.want, step.resuming)
		}
	}
	if b.measured != 1 {
		t.Errorf("a client that changed once was measured %d times", b.measured)
	}
}
