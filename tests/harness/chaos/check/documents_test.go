package check

import (
	"context"
	"testing"
	"time"
)

func bloomCases() []delivery {
	add := during(0, 10, Bloom, Op{Kind: Append, Key: "k", Arg: "a"})
	read := func(at int64, tokens ...string) Op {
		return during(at, at+1, Bloom, Op{Kind: Get, Key: "k", Result: ListValue(tokens...)})
	}
	return []delivery{
		{"present", "", []Op{add, read(20, "a")}, nil, nil},
		{"read during the write", "", []Op{add, read(5)}, nil, nil},
		{"never acknowledged", "", []Op{add.with(unknown), read(20)}, nil, nil},
		{"forgotten", "false negative", []Op{add, read(20, "a"), read(30)}, nil, nil},
	}
}

func TestSearchResults(t *testing.T) {
	set := func(at int64, value string) Op { return during(at, at+10, Search, Op{Kind: Set, Key: "k", Arg: value}) }
	find := func(at int64, value string, total int64, keys ...string) Op {
		return during(at, at+1, Search, Op{Kind: Find, Key: "k", Arg: value, Result: Value{Int: total, List: keys}})
	}
	a, b := set(0, "a"), set(20, "b")
	for _, tt := range []struct {
		name string
		ops  []Op
		want Verdict
	}{
		{"current", []Op{a, b, find(40, "a", 0), find(50, "b", 1, "k")}, Passed},
		{"during the write", []Op{a, b, find(22, "a", 1, "k"), find(25, "b", 1, "k")}, Passed},
		{"an unknown write is found late", []Op{a, b.with(unknown), find(40, "b", 0), find(50, "b", 1, "k")}, Passed},
		{"an unknown write is found and lost", []Op{a, b.with(unknown), find(40, "b", 1, "k"), find(50, "b", 0)}, Violated},
		{"stale", []Op{a, b, find(40, "a", 1, "k")}, Violated},
		{"missed", []Op{a, find(40, "a", 0)}, Violated},
		{"listed twice", []Op{a, find(40, "a", 1, "k", "k")}, Violated},
		{"counted twice", []Op{a, find(40, "a", 2, "k")}, Violated},
		{"another key", []Op{a, find(40, "a", 1, "other")}, Violated},
	} {
		h := NewHistory(Meta{})
		for _, op := range tt.ops {
			h.Record(op)
		}
		if got := Check(context.Background(), h, time.Minute).Keys[0]; got.Verdict != tt.want {
			t.Errorf("%s: got %s (%s), want %s", tt.name, got.Verdict, got.Why, tt.want)
		}
	}
}
