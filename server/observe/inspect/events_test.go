package inspect

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/observe/events"
)

func TestMergeEvents(t *testing.T) {
	election := func(leader string, second int64) events.Event {
		return events.Event{Kind: events.Election, Text: leader, Time: time.Unix(second, 0)}
	}
	flush := func(user string) events.Event {
		return events.Event{Kind: events.Destructive, Text: "flush", Time: time.Unix(50, 0), Index: 7, User: user}
	}
	backups := slices.Repeat([]events.Event{{Kind: events.Backup, Time: time.Unix(200, 0)}}, 2*maxEventsPerKind)
	merged := mergeEvents(map[string][]events.Event{
		"a": {election("x", 11), flush(""), election("y", 100), election("x", 101), election("y", 102)},
		"b": {election("x", 10), flush("alice"), election("x", 30), election("y", 103)},
		"c": backups,
	})
	var got []string
	for _, e := range merged[maxEventsPerKind:] {
		got = append(got, fmt.Sprint(e.Text, "@", e.Time.Unix(), e.User))
	}
	if want := []string{"y@102", "x@101", "y@100", "flush@50alice", "x@10"}; !slices.Equal(got, want) {
		t.Errorf("got %q after the backups, want %q", got, want)
	}
}
