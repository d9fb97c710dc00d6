package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftkv/raftkv/server/observe/events"
)

const (
	// maxEventsPerKind limits each kind separately, so that frequent backups do not hide an election.
	maxEventsPerKind = 40
	// electionWindow is how far apart two nodes may record the same change of leader.
	electionWindow = 5 * time.Second
)

// Events returns the latest events of all responsive members, newest first. An event that several
// members recorded appears once, with its client if any of them knows it.
func (in *Inspector) Events(ctx context.Context) []events.Event {
	return mergeEvents(askLive(ctx, in, topicEvents, struct{}{}))
}

// latestEvents sorts list, newest first, and drops the events beyond maxEventsPerKind.
func latestEvents(list []events.Event) []events.Event {
	slices.SortStableFunc(list, func(a, b events.Event) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Index, a.Index)) })
	counts := map[events.Kind]int{}
	return slices.DeleteFunc(list, func(e events.Event) bool {
		counts[e.Kind]++
		return counts[e.Kind] > maxEventsPerKind
	})
}

func mergeEvents(byNode map[string][]events.Event) []events.Event {
	merged := []events.Event{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		matched := make([]bool, len(merged)) // two events of one node are never duplicates
		for _, e := range byNode[node] {
			i := 0
			for i < len(matched) && (matched[i] || !sameEvent(&merged[i], &e)) {
				i++
			}
			if i == len(matched) {
				merged = append(merged, e)
				continue
			}
			matched[i] = true
			first := &merged[i]
			first.User, first.Address = cmp.Or(first.User, e.User), cmp.Or(first.Address, e.Address)
			if e.Time.Before(first.Time) {
				first.Time = e.Time
			}
		}
	}
	return dropRepeatedElections(latestEvents(merged))
}

// dropRepeatedElections drops an election that repeats the one before it: a node that starts records
// the existing leader as if it were new. list is sorted newest first.
func dropRepeatedElections(list []events.Event) []events.Event {
	slices.Reverse(list)
	last := ""
	list = slices.DeleteFunc(list, func(e events.Event) bool {
		if e.Kind != events.Election {
			return false
		}
		repeated := e.Text == last
		last = e.Text
		return repeated
	})
	slices.Reverse(list)
	return list
}

func sameEvent(a, b *events.Event) bool {
	return a.Kind == b.Kind && a.Text == b.Text && a.Index == b.Index && (a.Index != 0 || a.Time.Sub(b.Time).Abs() <= electionWindow)
}
