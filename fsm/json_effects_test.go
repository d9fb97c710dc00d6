package fsm

import (
	"encoding/binary"
	"runtime"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// The text of a long JSON value reaches the backlog without another copy.
func TestLongJSONEffectsAreStreamed(t *testing.T) {
	text := `["` + strings.Repeat("x", 3<<20) + `\u0001",{"n":1.5}]`
	source := newRig(t)
	source.do("JSON.SET k $ " + text)
	w := resp.NewWriter(2, nil)
	if err := source.m.Read(&entry.Proposal{Commands: []entry.Command{{Args: words("DUMP k"), Read: true}}}, source.now, w); err != nil {
		t.Fatal(err)
	}
	dump, _ := resp.Parse(w.Bytes())
	const trailer = 2 + 8
	body := dump.Str[:len(dump.Str)-trailer]
	newer := rdb.Seal(body, binary.LittleEndian.Uint16(dump.Str[len(body):])+1) // such a payload is propagated as its value

	for name, args := range map[string][][]byte{
		"Rewrite": {[]byte("RESTORE"), []byte("k"), []byte("0"), newer, []byte("REPLACE")},
		"edit":    words("JSON.SET k $[?(@==1)] " + text),
	} {
		t.Run(name, func(t *testing.T) {
			allocated := func(r *rig) int {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				r.want(name, r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})[0], "+OK")
				runtime.ReadMemStats(&after)
				return int(after.TotalAlloc - before.TotalAlloc)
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
			if extra := allocated(r) - allocated(unrecorded); extra > 3*len(text)/2 {
				t.Errorf("recording %d bytes allocates %d", len(text), extra)
			}
			for c, _ := feed.Next(); c != nil; c, _ = feed.Next() {
				copied.apply(entry.Proposal{Commands: []entry.Command{{Args: c.Args(nil)}}})
			}
			if copied.do("JSON.GET k") != r.do("JSON.GET k") {
				t.Error("the effects produce another document")
			}
		})
	}
}
