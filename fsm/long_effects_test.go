package fsm

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// A long JSON value or sketch reaches the backlog without another copy.
func TestLongEffectsAreStreamed(t *testing.T) {
	const size = 4 << 20
	text := `["` + strings.Repeat("x", size) + `\u0001",{"n":1.5}]`
	for _, tt := range []struct {
		name  string
		args  [][]byte
		query string
	}{
		{"JSON rewrite", restoreAsValue(t, "JSON.SET k $ "+text), "JSON.GET k"},
		{"JSON edit", words("JSON.SET k $[?(@==1)] " + text), "JSON.GET k"},
		{"sketch rewrite", restoreAsValue(t, "CMS.INITBYDIM k 1048576 1", "CMS.INCRBY k item 7"), "CMS.QUERY k item"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			allocated := func(r *rig) int {
				return allocatedBy(func() { r.want(tt.name, r.apply(entry.Proposal{Commands: []entry.Command{{Args: tt.args}}})[0], "+OK") }, 1)
			}
			r, unrecorded, copied := newRig(t), newRig(t), newRig(t)
			r.m.EnableBacklog(1 << 20)
			snapshot, feed, err := r.m.Follow(backlog.Options{})
			if err != nil {
				t.Fatal(err)
			}
			snapshot.Release()
			defer feed.Close()
			r.do("JSON.SET k $ [1]")
			unrecorded.do("JSON.SET k $ [1]")
			if extra := allocated(r) - allocated(unrecorded); extra > 3*size/2 {
				t.Errorf("recording %d bytes allocates %d", size, extra)
			}
			for c, _ := feed.Next(); c != nil; c, _ = feed.Next() {
				copied.apply(entry.Proposal{Commands: []entry.Command{{Args: c.Args(nil)}}})
			}
			if copied.do(tt.query) != r.do(tt.query) {
				t.Error("the effects produce another value")
			}
		})
	}
}

// restoreAsValue returns a RESTORE of the key k that commands create. Its payload has a version that older replicas
// cannot read, so it is propagated as its value.
func restoreAsValue(t *testing.T, commands ...string) [][]byte {
	t.Helper()
	source := newRig(t)
	for _, c := range commands {
		source.do(c)
	}
	w := resp.NewWriter(2, nil)
	if err := source.m.Read(&entry.Proposal{Commands: []entry.Command{{Args: words("DUMP k"), Read: true}}}, source.now, w); err != nil {
		t.Fatal(err)
	}
	dump, _ := resp.Parse(w.Bytes())
	const trailer = 2 + 8
	body := dump.Str[:len(dump.Str)-trailer]
	newer := rdb.Seal(body, binary.LittleEndian.Uint16(dump.Str[len(body):])+1)
	return [][]byte{[]byte("RESTORE"), []byte("k"), []byte("0"), newer, []byte("REPLACE")}
}
