package fsm

import (
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
)

// The backlog and the callbacks get every key of a large command, in order, and need little memory for each.
func TestCommandWithManyKeys(t *testing.T) {
	const n, maxBytesPerKey = 200_000, 300
	var keys []string
	mset := words("MSET")
	for i := range n {
		keys = append(keys, strconv.Itoa(i))
		mset = append(mset, []byte(keys[i]), []byte("v"))
	}
	allocated := func(r *rig) int {
		return allocatedBy(func() { r.want("MSET", r.apply(entry.Proposal{Commands: []entry.Command{{Args: mset}}})[0], "+OK") }, 1)
	}
	r := newRig(t)
	r.m.EnableBacklog(1 << 20)
	snapshot, feed, err := r.m.Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	snapshot.Release()
	defer feed.Close()
	events, notified := 0, 0 // the number that came in order
	r.m.Listen(func(list []Event) {
		for _, e := range list {
			if e.Kind == Changed && string(e.Key) == keys[events%n] {
				events++
			}
		}
	})
	classes, _ := ParseClasses("KEA")
	r.m.OnNotifications(classes, func(_ Class, list []Notification) {
		for _, e := range list {
			if e.Event == "set" && string(e.Key) == keys[notified%n] {
				notified++
			}
		}
	})

	got := (allocated(r) - allocated(newRig(t))) / n
	if t.Logf("%d bytes per key", got); got > maxBytesPerKey {
		t.Errorf("recording a key allocates %d bytes, want at most %d", got, maxBytesPerKey)
	}
	if events != n || notified != n {
		t.Errorf("got %d events and %d notifications in order, want %d", events, notified, n)
	}
	c, err := feed.Next()
	if c == nil {
		t.Fatalf("got no change: %v", err)
	}
	if !slices.EqualFunc(c.Keys, keys, func(got []byte, want string) bool { return string(got) == want }) {
		t.Errorf("the change's %d keys differ from the command's", len(c.Keys))
	}
	if !slices.EqualFunc(c.Args(nil), mset, slices.Equal) {
		t.Error("the change differs from the command")
	}
}
