package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestDictionaries(t *testing.T) {
	r := newRig(t)
	for _, step := range [][2]string{
		{"FT.DICTDUMP d", "*0"},
		{"FT.DICTDEL d a", ":0"},
		{"FT.DICTADD d pear Apple pear", ":2"},
		{"FT.CREATE d SCHEMA t TEXT", "+OK"},
		{"FT.DICTADD d apple pear", ":1"},
		{"FT.DICTADD d fig " + strings.Repeat("x", schema.MaxName+1), "-ERR the name and the terms of a dictionary are limited to 1024 bytes"},
		{"FT.DROPINDEX d", "+OK"},
		{"FT.DICTDUMP d", "*3 $5 Apple $5 apple $4 pear"},
		{"FT.DICTDEL d Apple fig", ":1"},
		{"FLUSHALL", "+OK"},
		{"FT.DICTADD d pear", ":1"},
		{"FT.DICTDEL d pear", ":1"},
	} {
		r.want(step[0], r.do(step[0]), step[1])
		if other := r.copy(); other.Digest() != r.m.Digest() || other.Catalog().CommandsTo(r.m.Catalog()) != nil {
			t.Fatalf("after %s, a snapshot loads as another state", step[0])
		}
	}
	if r.m.Catalog() != nil {
		t.Error("an empty dictionary remains")
	}
}

func TestDictionaryLimits(t *testing.T) {
	var terms [][]byte
	for i := range schema.MaxDictionarySize / 1000 {
		terms = append(terms, fmt.Appendf(nil, "%998d", i))
	}
	var c *schema.Catalog
	for i := range schema.MaxDictionariesSize / schema.MaxDictionarySize {
		var err error
		if c, err = c.WithTerms(fmt.Sprint(i), terms); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"0": "ERR a dictionary is limited", "new": "ERR a cluster is limited"} {
		if _, err := c.WithTerms(name, [][]byte{[]byte("x")}); err == nil || !strings.HasPrefix(err.Error(), want) || c.Dictionary(name).Has("x") {
			t.Errorf("a term for %s: got %v, want %s", name, err, want)
		}
	}
}

func TestRollbackRestoresDictionaries(t *testing.T) {
	r := newRig(t)
	r.do("FT.DICTADD d a b")
	r.set(system.TransactionMaxSteps, 1)
	got, _ := r.within(entry.Limits{Steps: unlimitedSteps}, execOf("FT.DICTDEL d a", "FT.DICTADD d c", "SET a b"))
	if !strings.HasPrefix(got[0], "-EXECABORT") {
		t.Fatalf("got %q", got)
	}
	r.want("the terms", r.do("FT.DICTDUMP d"), "*2 $1 a $1 b")
}

func TestGroupsShareDictionaries(t *testing.T) {
	r := newMoveRig(t)
	home, b := r.groups[0], r.groups[1]
	for _, line := range []string{"FT.DICTADD i a b", "FT.CREATE i SCHEMA t TEXT", "FT.DICTDEL i a", "FT.DICTADD j c", "FT.DROPINDEX i", "FT.DICTDEL j c"} {
		home.do(line)
		if b.pull(); b.m.Catalog().CommandsTo(home.m.Catalog()) != nil {
			t.Fatalf("after %s, the group lacks %q", line, b.m.Catalog().CommandsTo(home.m.Catalog()))
		}
		b.restart()
	}
	r.wantPrefix(b.do("FT.DICTDUMP i", "FT.DICTADD i x"), "*1 $1 b -ERR only the home group")
}
