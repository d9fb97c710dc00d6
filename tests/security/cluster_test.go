//go:build integration

package security

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/attack"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// observer records the leader and the written keys, and runs a bystander client.
type observer struct {
	c      *proc.Cluster
	leader *proc.Node
	status *proc.Status
	keys   int
	other  *attack.Bystander
}

// observe writes keys, records the leader and term, and starts the bystander.
func observe(t *testing.T, c *proc.Cluster) *observer {
	t.Helper()
	w := &observer{c: c, leader: c.Leader(), keys: 100}
	mset := []any{"MSET"}
	for i := range w.keys {
		mset = append(mset, fmt.Sprint("key", i), fmt.Sprint("value", i))
	}
	w.leader.MustDo(mset...)
	status, err := w.leader.Status()
	proc.Must(t, err)
	w.status = status
	w.other = attack.StartBystander(t, dialAs(t, w.leader, "default", w.leader.Password), attack.Load{})
	return w
}

// attack runs an attack on the cluster. fn returns descriptions of the attack and of the node's
// response.
func (w *observer) attack(t *testing.T, where, name string, fn func(t *testing.T) (tried, did string)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		row := []string{where, name, "", "", "moved", ""}
		defer addRow(t, row)
		from := w.other.Replies()
		row[2], row[3] = fn(t)
		w.other.AtLeast(t, w.other.Replies()+2)
		row[5] = fmt.Sprint(w.other.Replies()-from, " replies")
		if w.unchanged(t) {
			row[4] = "stays"
		}
	})
}

// unchanged checks that the leader, term, membership and keys are unchanged, and that writes still
// succeed.
func (w *observer) unchanged(t *testing.T) bool {
	t.Helper()
	now, err := w.leader.Status()
	proc.Must(t, err)
	stays := now.Role == "leader" && now.Term == w.status.Term && len(now.Nodes) == len(w.status.Nodes)
	if !stays {
		t.Errorf("%s is %s in term %d of %d members, was leader in %d of %d", w.leader.ID, now.Role, now.Term, len(now.Nodes), w.status.Term, len(w.status.Nodes))
	}
	mget := []any{"MGET"}
	for i := range w.keys {
		mget = append(mget, fmt.Sprint("key", i))
	}
	for i, got := range w.leader.MustDo(mget...).([]any) {
		if got != fmt.Sprint("value", i) {
			t.Fatalf("key%d is %v", i, got)
		}
	}
	w.leader.MustDo("SET", "after", t.Name())
	if got := w.leader.MustDo("DBSIZE"); got != int64(w.keys+2) { // plus "after" and the bystander's key
		t.Errorf("%v keys, want %d", got, w.keys+2)
	}
	return stays
}

// refresh returns a new observer after a deliberate cluster change. The bystander keeps running.
func (w *observer) refresh(t *testing.T) *observer {
	t.Helper()
	now := *w
	var err error
	if now.status, err = w.leader.Status(); err != nil {
		t.Fatal(err)
	}
	if now.status.Role != "leader" || now.status.Term != w.status.Term {
		t.Fatalf("%s is %s in term %d, was leader in %d", w.leader.ID, now.status.Role, now.status.Term, w.status.Term)
	}
	return &now
}

// stop stops the bystander before the test changes the cluster deliberately.
func (w *observer) stop() { w.other.Stop() }

// portless masks the random ports in text.
func portless(text string) string { return anyPort.ReplaceAllString(text, "127.0.0.1:PORT") }

var anyPort = regexp.MustCompile(`127\.0\.0\.1:\d+`)
