package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

func TestIndexDefinitions(t *testing.T) {
	r := newRig(t)
	for _, step := range [][2]string{
		{"FT.CREATE i PREFIX 1 d: SCHEMA t TEXT", "+OK"},
		{"FT.CREATE i SCHEMA t TEXT", "-Index already exists"},
		{"FT.CREATE j ON JSON SCHEMA $.a[ AS a TAG", "-Invalid JSONPath '$.a[' in index 'j'"},
		{"FT.CREATE j ON JSON SCHEMA $.a AS a TAG", "+OK"},
		{"FT.ALIASADD a i", "+OK"},
		{"FT.ALIASADD a j", "-Alias already exists"},
		{"FT.ALIASADD b a", "-Unknown index name (or name is an alias itself)"},
		{"FT.ALIASADD j i", "-Alias conflicts with an existing index name"},
		{"FT.ALIASUPDATE a k", "-Unknown index name (or name is an alias itself)"},
		{"FT.ALTER a SCHEMA ADD n NUMERIC t TAG", "-Duplicate field in schema - t"},
		{"FT.ALTER a SCHEMA ADD n NUMERIC", "+OK"},
		{"FT.SYNUPDATE i g Car auto", "+OK"},
		{"FT.SYNDUMP a", "*4 $4 auto *1 $1 g $3 car *1 $1 g"},
		{"FT.ALIASUPDATE a j", "+OK"},
		{"FT.DROPINDEX a SOON", "-Unknown argument"},
		{"FT.DROPINDEX a", "+OK"},
		{"FT.ALIASDEL a", "-Alias does not exist"},
		{"FT.DROPINDEX j", "-Unknown index name"},
		{"FT._LIST", "*1 +i"},
	} {
		r.want(step[0], r.do(step[0]), step[1])
		if r.copy().Digest() != r.m.Digest() {
			t.Fatalf("after %s, a snapshot loads as another state", step[0])
		}
	}
	other := r.copy()
	if err := other.Rebootstrap("another", nil); err != nil || other.Catalog().Get("i").Revision() != r.m.Catalog().Get("i").Revision() {
		t.Errorf("a recovery changes the definitions: %v", err)
	}
	r.want("another database", r.apply(entry.Proposal{DB: 1, Commands: writes("FT.CREATE k SCHEMA t TAG", "FLUSHDB", "FT._LIST")})[0],
		"-Cannot create index on db != 0 +OK *1 +i")
	r.want("a flush", r.do("FLUSHALL", "FT._LIST"), "+OK *0")
}

func TestRollbackRestoresIndexes(t *testing.T) {
	r := newRig(t)
	r.do("FT.CREATE old SCHEMA t TAG", "HSET d t x")
	before := r.m.Catalog()
	r.set(system.TransactionMaxSteps, 1)
	for _, first := range []string{"FT.DROPINDEX old DD", "FLUSHALL", "FT.ALIASADD a old"} {
		got, _ := r.within(entry.Limits{Steps: unlimitedSteps}, execOf(first, "FT.CREATE new SCHEMA t TAG", "FT.CREATE newer SCHEMA t TAG", "SET a b"))
		if !strings.HasPrefix(got[0], "-EXECABORT") || r.m.Catalog() != before || r.do("EXISTS d") != ":1" {
			t.Errorf("%s: got %q and the indexes %s", first, got, r.do("FT._LIST"))
		}
	}
}

func TestDropDeletesOnlyDocuments(t *testing.T) {
	r := newRig(t)
	r.do("FT.CREATE i PREFIX 2 a: b: FILTER @n>1&&@__key!='b:2' SCHEMA count AS n NUMERIC", "HSET a:1 count 2", "HSET b:1 count 10",
		"HSET a:2 count 1", "HSET b:2 count 2", "HSET a:3 n 2", "HSET c:1 count 2", "SET a:4 2", "SADD a:5 2")
	r.want("drop", r.do("FT.DROPINDEX i DD", "EXISTS a:1 b:1", "DBSIZE", "FT._LIST"), "+OK :0 :6 *0")
	r.want("legacy", r.do("FT.CREATE i SCHEMA t TAG", "FT.DROP i KEEPDOCS", "DBSIZE", "FT.CREATE i SCHEMA t TAG", "FT.DROP i", "DBSIZE"), "+OK +OK :6 +OK +OK :2")
}

func TestDocumentsAreDeletedInStrides(t *testing.T) {
	const documents = 30_000
	r := newRig(t)
	lines := []string{"FT.CREATE i PREFIX 1 d: SCHEMA t TAG", "HSET other t x"}
	for i := range documents {
		lines = append(lines, fmt.Sprintf("HSET d:%d t x", i))
	}
	r.do(lines...)
	other, _ := schema.ParseCreate(words("FT.CREATE i SCHEMA other TAG"))
	r.want("another revision", r.runArgs(ddl.BeginDrop(other)), "-"+string(ddl.ErrIndexChanged))
	r.runArgs(ddl.BeginDrop(r.m.Catalog().Get("i")))
	r.want("a dropped index", r.do("FT._LIST", "FT.CREATE i SCHEMA t TAG", "HSET d:7 t later"), "*1 +i -"+string(schema.ErrStillDropping)+" :0")
	r.m = r.copy() // a snapshot keeps the drop
	d, _ := r.m.Catalog().Dropping("i")
	r.want("another drop", r.runArgs(ddl.DelDocs(schema.Drop{Definition: d.Definition, ID: d.ID + 2}, 0)), "-"+string(ddl.ErrIndexChanged))
	strides := 0
	for cursor := int64(0); cursor != 0 || strides == 0; strides++ {
		if _, err := fmt.Sscanf(r.runArgs(ddl.DelDocs(d, cursor)), ":%d", &cursor); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.do("DBSIZE", "EXISTS other d:7"); got != ":1 :1" || strides < 3 {
		t.Errorf("after %d strides: got %s, want only the other key", strides, got)
	}
	if r.runArgs(ddl.EndDrop(d)); r.m.Catalog() != nil {
		t.Error("the drop has not ended")
	}
	r.want("a new index", r.do("FT.CREATE i PREFIX 1 d: SCHEMA t TAG"), "+OK")
	for _, stale := range [][][]byte{ddl.DelDocs(d, 0), ddl.EndDrop(d)} {
		r.want("a step of the old drop", r.runArgs(stale), "-"+string(ddl.ErrIndexChanged))
	}
}

func (r *rig) runArgs(args [][]byte) string {
	return r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})[0]
}

func TestIndexCommandsNeedPrefixPermissions(t *testing.T) {
	user := permission.Permissions{User: "u", Selectors: []permission.Selector{{
		Commands: permission.Commands{Except: true},
		Keys: []permission.KeyPattern{
			{Text: "r:*", May: permission.Reading}, {Text: "w?:*", May: permission.Reading | permission.Writing},
			{Text: "one", May: permission.Reading}, {Text: `star\*`, May: permission.Reading},
		},
	}}}
	r := newRig(t)
	r.do("FT.CREATE secret PREFIX 1 s: SCHEMA t TAG", "FT.ALIASADD hidden secret")
	denied := "-" + string(schema.ErrNoPermission)
	for _, step := range [][2]string{
		{"FT.CREATE all SCHEMA t TAG", denied},
		{"FT.CREATE x PREFIX 1 one SCHEMA t TAG", denied},
		{"FT.CREATE x PREFIX 1 star* SCHEMA t TAG", denied},
		{"FT.CREATE x PREFIX 2 r: s: SCHEMA t TAG", denied},
		{"FT.CREATE r PREFIX 1 r:a SCHEMA t TAG", "+OK"},
		{"FT.CREATE w PREFIX 1 w1: SCHEMA t TAG", "+OK"},
		{"FT.ALIASUPDATE hidden r", denied},
		{"FT.ALIASADD mine secret", denied},
		{"FT.ALTER hidden SCHEMA ADD n TAG", denied},
		{"RAFT.FENCE FT.DROPINDEX hidden", denied},
		{"EVAL return(redis.pcall('FT.DROPINDEX','hidden')) 0", denied},
		{"FT.DROPINDEX r DD", denied},
		{"FT.DROP r", denied},
		{"FT.DROPINDEX r", "+OK"},
		{"FT.DROPINDEX w DD", "+OK"},
	} {
		cmds := writes(step[0])
		cmds[0].Caller = &entry.Caller{Permissions: user.Encode()}
		if got := r.apply(entry.Proposal{Commands: cmds})[0]; !strings.Contains(got, step[1]) {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestGroupsShareIndexes(t *testing.T) {
	r := newMoveRig(t)
	home, b := r.groups[0], r.groups[1]
	for _, line := range []string{
		"FT.CREATE i SCHEMA t TEXT", "FT.CREATE j SCHEMA t TAG", "FT.ALIASADD a i", "FT.ALIASUPDATE a j", "FT.ALTER i SCHEMA ADD weight NUMERIC",
		"FT.SYNUPDATE i g x y", "FT.DROPINDEX j", "FLUSHALL", "FT.CREATE i SCHEMA t TEXT",
	} {
		r.wantPrefix(home.do(line), "+OK")
		if b.pull(); b.m.Catalog().CommandsTo(home.m.Catalog()) != nil {
			t.Fatalf("after %s, the group lacks %q", line, b.m.Catalog().CommandsTo(home.m.Catalog()))
		}
		b.restart()
	}
	r.wantPrefix(b.do("FLUSHALL", "FT._LIST"), "+OK *1 +i")
	r.wantPrefix(b.do("FT.DROPINDEX i"), "-ERR only the home group")
	r.wantPrefix(home.do("FT.DROPINDEX i DD"), "-ERR with several groups")
	r.wantPrefix(home.do("EVAL return(redis.pcall('FT.DROPINDEX','i')) 0"), "-"+string(resp.ErrScriptIndex))

	line := func(args [][]byte) string { return string(bytes.Join(args, []byte(" "))) }
	begin := line(ddl.BeginDrop(home.m.Catalog().Get("i")))
	r.wantPrefix(b.do(begin), "-ERR only the home group")
	r.wantPrefix(home.do(begin), ":")
	b.pull()
	b.restart()
	d, copied := b.m.Catalog().Dropping("i")
	if !copied {
		t.Fatal("the group lacks the drop")
	}
	r.wantPrefix(b.do(line(ddl.DelDocs(d, 0))), "-"+string(ddl.ErrOtherGroup))
	r.wantPrefix(home.do(line(ddl.EndDrop(d))), ":")
	if b.pull(); b.m.Catalog() != nil {
		t.Error("the group keeps a drop that has ended")
	}
	home.do("FT.CREATE i SCHEMA t TEXT")
	b.pull()
	home.do("FLUSHDB")
	if b.pull(); b.m.Catalog() != nil {
		t.Error("the group keeps an index after a flush of the home group")
	}
}

// A follower that is restored at every step, and a copy that replays the effects, end up with the same definitions.
func TestRandomIndexCommandsAgree(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	r, follower, copied := newRig(t), newRig(t), newRig(t)
	r.m.EnableBacklog(1 << 20)
	snapshot, feed, err := r.m.Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	snapshot.Release()
	defer feed.Close()
	templates := []string{
		"ft.create %c PREFIX 1 %c SCHEMA t TEXT", "FT.CREATE %c FILTER @n=='%c' SCHEMA n TAG", "FT.ALTER %c SCHEMA ADD %c TAG weight NUMERIC",
		"FT.ALIASADD %c %c", "FT.ALIASUPDATE %c %c", "FT.ALIASDEL %[2]c", "FT.SYNUPDATE %c g %c", "FT.DROPINDEX %[2]c", "FT.DROP %[2]c",
		"HSET %c n %c", "HSET %c%c t x", "FT.DICTADD %c %c", "FT.DICTDEL %c %c",
		"FT._CREATEIFNX %c PREFIX 1 %c SCHEMA t TAG", "FT._ALTERIFNX %c SCHEMA ADD %c TAG", "FT._DROPIFX %[2]c", "FT._DROPINDEXIFX %[2]c",
		"FT._ALIASADDIFNX %c %c", "FT._ALIASDELIFX %[2]c",
	}
	for step := range 300 {
		p := entry.Proposal{Atomic: rnd.IntN(2) == 0}
		for range 3 {
			line := fmt.Sprintf(templates[rnd.IntN(len(templates))], 'a'+rnd.IntN(4), 'a'+rnd.IntN(4))
			switch c := r.m.Catalog(); {
			case rnd.IntN(100) == 0:
				line = "FLUSHALL"
			case len(c.Drops()) > 0 && rnd.IntN(4) == 0:
				d := c.Drops()[0]
				p.Commands = append(p.Commands, entry.Command{Args: ddl.DelDocs(d, 0)}, entry.Command{Args: ddl.EndDrop(d)})
			case len(c.List()) > 0 && rnd.IntN(20) == 0:
				p.Commands = append(p.Commands, entry.Command{Args: ddl.BeginDrop(c.List()[0])})
			}
			p.Commands = append(p.Commands, writes(line)...)
		}
		r.apply(p)
		follower.apply(p)
		follower.m = follower.copy()
		for c, _ := feed.Next(); c != nil; c, _ = feed.Next() {
			copied.apply(entry.Proposal{Commands: []entry.Command{{Args: c.Args(nil)}}})
		}
		if missing := copied.m.Catalog().CommandsTo(r.m.Catalog()); missing != nil || copied.m.Bytes() != r.m.Bytes() || follower.m.Digest() != r.m.Digest() {
			t.Fatalf("step %d: the follower or the copy differs; the copy lacks %q", step, missing)
		}
	}
}

func TestScriptDefinesAnIndexOnlyWithRoom(t *testing.T) {
	r := newRig(t)
	r.do("SETRANGE large 4000000 x")
	for _, call := range []string{"'FT.CREATE','i','SCHEMA','t','TAG'", "'FT.ALTER','i','SCHEMA','ADD','n','TAG'"} {
		script := pipelineOf("EVAL return(redis.pcall(" + call + ")) 0")
		got, _ := r.within(r.withRoom(2e6), script)
		if !strings.HasPrefix(got[0], "-OOM a script may") {
			t.Errorf("%s without room: got %q", call, got[0])
		}
		got, _ = r.within(r.withRoom(8e6), script)
		r.want(call, got[0], "+OK")
	}
}
