package fsm

import (
	"fmt"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// Reads run scripts concurrently with each other and with Apply, including restored scripts that
// are not compiled yet. Run with -race.
func TestConcurrentReadScripts(t *testing.T) {
	r := newRig(t)
	var texts []string
	for i := range 20 {
		texts = append(texts, fmt.Sprintf("return {redis.call('get', 'k'), %d}", i))
		r.run("EVAL", texts[i], "0")
	}
	r.do("SET k v")
	r.m = r.copy()
	var all sync.WaitGroup
	for reader := range 4 {
		all.Go(func() {
			for i := range 200 {
				w := resp.NewWriter(2, nil)
				n := (i + reader) % len(texts)
				p := &entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("EVAL_RO"), []byte(texts[n]), []byte("0")}}}}
				if err := r.m.Read(p, start, w); err != nil || short(w) != fmt.Sprintf("*2 $1 v :%d", n) {
					t.Errorf("got %q, %v", short(w), err)
				}
			}
		})
	}
	for i := range 200 {
		r.run("EVAL", texts[i%len(texts)], "0")
	}
	all.Wait()
}
