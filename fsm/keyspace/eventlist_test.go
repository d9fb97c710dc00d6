package keyspace

import (
	"reflect"
	"slices"
	"strconv"
	"testing"
)

// A rollback may end in any batch.
func TestEventsSurvivePacking(t *testing.T) {
	for _, keep := range []int{0, 1, eventBatch - 1, eventBatch, eventBatch + 1, 2 * eventBatch, 2*eventBatch + 5} {
		var e Events
		var want, got []Event
		for i := range 2*eventBatch + 5 {
			e.Client, e.Position = int64(i%3), uint16(i%5)
			next := Event{Flushed, e.Position, i % 2, nil, e.Client}
			if i%100 == 0 {
				e.addAll(next.Kind, next.DB)
			} else {
				next.Kind, next.Key = Changed, []byte(strconv.Itoa(i))
				e.add(next.Kind, next.DB, next.Key)
			}
			want = append(want, next)
		}
		truncateEvents(&e.list, keep)
		e.Take(func(list []Event, _ []Notification) { got = append(got, list...) })
		if !slices.EqualFunc(got, want[:keep], func(a, b Event) bool { return reflect.DeepEqual(a, b) }) {
			t.Errorf("got %d events that differ from the first %d", len(got), keep)
		}
		if n := countEvents(&e.list); n != 0 {
			t.Errorf("%d events are left after Take", n)
		}
	}
}

func TestFieldsSurvivePacking(t *testing.T) {
	s := newSpace()
	var e Events
	s.SetNotifications(ValidClassMask, &e)
	txn := s.Txn(0, 10, 0)
	for i := range eventBatch + 5 {
		name := []byte(strconv.Itoa(i))
		txn.NotifyFields("hset", name, [][]byte{name})
	}
	seen := 0
	e.Take(func(_ []Event, list []Notification) {
		for _, n := range list {
			want := strconv.Itoa(seen)
			if fields := slices.Collect(n.Fields); string(n.Key) != want || string(fields[0]) != want {
				t.Fatalf("got key %q and fields %q, want %s", n.Key, fields, want)
			}
			seen++
		}
	})
	if seen != eventBatch+5 {
		t.Errorf("got %d notifications, want %d", seen, eventBatch+5)
	}
}
