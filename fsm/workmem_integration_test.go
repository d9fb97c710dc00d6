//go:build integration

package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A write that lacks memory changes nothing. The outcome depends neither on who writes the reply nor on a
// node's own heap.
func TestWorkingMemoryOfWrites(t *testing.T) {
	base := withLargeValues(newRig(t))
	for _, line := range tier.Sample(3, []string{
		"GETDEL string", "GETSET string v", "SET string v GET", "GETEX string EX 5", "COPY string out", "BITOP NOT out string",
		"LPOP list 200", "BLMPOP 0 1 list RIGHT COUNT 200", "SORT list ALPHA", "SORT list ALPHA STORE string",
		"SPOP set 150", "SUNIONSTORE string set", "SINTERSTORE out set set", "SDIFFSTORE out set missing",
		"ZPOPMIN zset 200", "ZMPOP 1 zset MAX COUNT 200", "ZUNIONSTORE string 2 zset set", "ZRANGESTORE out zset 0 -1",
		"GEORADIUS zset 1 1 1 km", "GEORADIUS zset 1 1 1 km STORE string",
		numbered("HGETDEL hash FIELDS 100", "#", 100), "HGETEX hash EX 5 FIELDS 100" + strings.Repeat(" 1", 100),
		"XREADGROUP GROUP g d STREAMS stream >", "XREADGROUP GROUP g c STREAMS stream 0", "XREADGROUP GROUP g d COUNT 90 CLAIM 0 STREAMS stream >",
		"XAUTOCLAIM stream g d 0 0", numbered("XCLAIM stream g d 0", "#-1", 90), "HGETALL hash",
	}) {
		leader := &rig{t: t, m: base.copy(), index: base.index, now: base.now}
		follower, heap := base.copy(), new(fixedHeap)
		leader.m.SetHeap(heap)
		for _, room := range []int64{1, 20e6} {
			budget, before := leader.withRoom(room), leader.m.keys.Counter()
			got, _ := leader.within(budget, pipelineOf(line))
			batch := &entry.Batch{Version: feature.Newest, ID: leader.index * 7919, Now: leader.now, Budget: budget, Proposals: []entry.Proposal{pipelineOf(line)}}
			follower.Apply(Position{Index: leader.index, Term: 1}, batch, nil)
			unchanged := leader.m.keys.Counter() == before && leader.m.Bytes() == base.m.Bytes()
			if room == 1 && (!strings.HasPrefix(got[0], "-OOM") || !unchanged) || room > 1 && got[0][0] == '-' {
				t.Errorf("%.50s with %d bytes of room: got %.50q, unchanged: %v", line, room, got[0], unchanged)
			}
		}
		if !bytes.Equal(stream(t, leader.m), stream(t, follower)) || leader.m.usageHash != follower.usageHash {
			t.Errorf("%.50s: the replicas differ", line)
		}
	}
}
