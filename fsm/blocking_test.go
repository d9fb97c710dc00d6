package fsm

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestBlockTimeout(t *testing.T) {
	const never = -1
	m := New()
	m.Apply(Position{Index: 1}, &entry.Batch{Version: feature.Newest, Now: 1_700_000_000_000}, nil)
	for _, tt := range []struct {
		call string
		want int64
	}{
		{"BLPOP a b 0", 0},
		{"BRPOP a 1.5", 1500},
		{"BRPOP a 0.0001", 1},
		{"brpop a -0.0001", 0},
		{"BRPOP a -1", never},
		{"BRPOP a soon", never},
		{"BRPOP a inf", never},
		{"BRPOP a 9223372036854775", never},
		{"BRPOP a", never},
		{"BLMOVE a b LEFT RIGHT 2", 2000},
		{"BLMOVE a b LEFT DOWN 2", never},
		{"BRPOPLPUSH a b 3", 3000},
		{"BLMPOP 4 2 a b LEFT COUNT 3", 4000},
		{"BLMPOP 4 2 a b", never},
		{"BZPOPMIN a 1", 1000},
		{"BZPOPMAX a 1", 1000},
		{"BZMPOP 1 1 a MIN", 1000},
		{"BZMPOP 1 1 a LEFT", never},
		{"XREAD BLOCK 70 STREAMS a $", 70},
		{"XREAD BLOCK 0 STREAMS a 0", 0},
		{"XREAD STREAMS a $", never},
		{"XREAD BLOCK -1 STREAMS a $", never},
		{"XREADGROUP GROUP g c BLOCK 70 STREAMS a >", 70},
		{"XREADGROUP GROUP g c STREAMS a >", never},
		{"LPOP a", never},
		{"NOSUCH a", never},
	} {
		timeout, waits := m.BlockTimeout(bytes.Fields([]byte(tt.call)))
		if waits != (tt.want != never) || waits && timeout != tt.want {
			t.Errorf("%s: waits %v, timeout %d; want %d", tt.call, waits, timeout, tt.want)
		}
	}
}

// Below feature.Blocking, blocking commands return immediately, as in older binaries.
func TestNothingWaitsBelowItsVersion(t *testing.T) {
	m := New()
	m.Apply(Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.Blocking - 1, Proposals: []entry.Proposal{{
		System: true, Commands: []entry.Command{system.ClusterInit("u"), system.ClusterVersion(feature.Blocking - 1)},
	}}}, nil)
	if m.Version() != feature.Blocking-1 {
		t.Fatalf("the cluster version is %d", m.Version())
	}
	if _, waits := m.BlockTimeout(bytes.Fields([]byte("BLPOP a 0"))); waits {
		t.Error("BLPOP waits")
	}
}
