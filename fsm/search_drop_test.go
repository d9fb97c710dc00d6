package fsm

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
)

func newRigBeforeSearchOptions(t *testing.T) *rig {
	r := &rig{t: t, m: New(), now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(feature.SearchOptions-1))
	return r
}

// beginDrop creates the index i with the alias a and two documents, and begins its drop.
func (r *rig) beginDrop() schema.Drop {
	r.do("FT.CREATE i PREFIX 1 d: SCHEMA n NUMERIC", "FT.ALIASADD a i", "HSET d:1 n 1", "HSET d:2 n 1")
	r.runArgs(ddl.BeginDrop(r.m.Catalog().Get("i")))
	d, _ := r.m.Catalog().Dropping("i")
	return d
}

func TestDropDeletesEachKeyOnceBeforeTheIndexIsGone(t *testing.T) {
	r := newRig(t)
	d := r.beginDrop()
	r.want("writes before the stride", r.do("HINCRBY d:1 n 1", "EXPIRE d:2 100"), ":2 :1")
	r.want("the stride", r.runArgs(ddl.DelDocs(d, 0))+" "+r.do("DBSIZE", "HINCRBY d:1 n 1"), ":0 :0 :1")
	r.m = r.copy()
	r.want("a repeated stride", r.runArgs(ddl.DelDocs(d, 0))+" "+r.do("HGET d:1 n"), ":0 $1 1")
	r.want("the progress", r.runArgs(ddl.DropProgress(d)), fmt.Sprint(":", 1<<53))
	for _, line := range []string{"FT.SYNDUMP a", "FT.ALTER i SCHEMA ADD t TAG", "FT.DROPINDEX a", "FT.ALIASDEL a", "FT.ALIASADD b i"} {
		r.want(line, r.do(line), "-"+string(schema.ErrStillDropping))
	}
	r.want("before the end", r.do("FT._LIST"), "*1 +i")
	r.runArgs(ddl.EndDrop(d))
	r.want("after the end", r.do("FT._LIST", "FT.ALIASDEL a"), "*0 -Alias does not exist")
}

func TestDropKeepsItsMeaningAcrossAnUpgrade(t *testing.T) {
	r := newRigBeforeSearchOptions(t)
	d := r.beginDrop()
	r.system(system.ClusterVersion(feature.SearchOptions))
	r.m = r.copy()
	r.want("a later write", r.do("FT._LIST", "HSET d:1 n 5"), "*0 :0")
	r.runArgs(ddl.DelDocs(d, 0))
	r.want("the keys", r.do("EXISTS d:1", "EXISTS d:2"), ":1 :0")
}

func TestSkippedKeysAreNoDocuments(t *testing.T) {
	r := newRigBeforeSearchOptions(t)
	const create = "FT.CREATE i SKIPINITIALSCAN SCHEMA n NUMERIC"
	r.want("before the upgrade", r.do("HSET old n 1", "HSET rewritten n 1", create), ":1 :1 -ERR SKIPINITIALSCAN is not supported")
	r.system(system.ClusterVersion(feature.SearchOptions))
	r.want("after it", r.do(create, "HSET rewritten n 2", "HSET new n 1"), "+OK :0 :1")
	r.m = r.copy()
	r.want("the drop", r.do("FT.DROPINDEX i DD", "KEYS *"), "+OK *1 $3 old")

	groups := newMoveRig(t)
	groups.wantPrefix(groups.groups[0].do(create), "-ERR with several groups")
}

func TestIndexFilterClampsOffsets(t *testing.T) {
	r := newRig(t)
	r.do("FT.CREATE i FILTER substr(@t,-9,2)=='ab' SCHEMA t TEXT", "HSET in t abc", "HSET out t xyz")
	r.want("the keys after a drop", r.do("FT.DROPINDEX i DD", "KEYS *"), "+OK *1 $3 out")
}
