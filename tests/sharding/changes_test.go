//go:build integration

package sharding

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

type feedEvent struct {
	Event, Cursor, Move, Group string
	Index                      uint64
	Slots                      [2]int
	Command                    []string
}

// readFeed returns the events of a group up to its current log index, except for progress.
func readFeed(t *testing.T, n *proc.Node, query string) (events []feedEvent) {
	limited, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(limited, http.MethodGet, n.URL("/changes?"+query), nil)
	proc.Must(t, err)
	response, err := http.DefaultClient.Do(request)
	proc.Must(t, err)
	defer response.Body.Close()
	for in, first := json.NewDecoder(response.Body), true; ; first = false {
		var e feedEvent
		proc.Must(t, in.Decode(&e))
		if e.Event != "progress" {
			events = append(events, e)
		} else if !first {
			return events
		}
	}
}

// The reader runs as far ahead in each feed as the rule allows, which is the worst case for the order.
func testFeedsKeepEachKeyInOrderAcrossMoves(t *testing.T, s *proc.Sharded) {
	client, written := s.Client(), map[string]int{}
	write := func() {
		for _, key := range []string{"a", "b", "c", "f"} { // slots 15495, 3300, 7365 and 3168
			written[key]++
			if err := client.RPush(ctx, key, written[key]).Err(); err != nil {
				t.Error(err)
			}
		}
	}
	move := func(first, last int, to string) {
		var writer sync.WaitGroup
		defer writer.Wait()
		moving, done := context.WithCancel(ctx)
		defer done()
		writer.Go(func() {
			for i := 0; i < 2000 && moving.Err() == nil; i++ { // all changes must fit in the backlog
				write()
				time.Sleep(time.Millisecond)
			}
		})
		s.Move(first, last, to)
	}
	for _, to := range [][2]string{{"g2", "home"}, {"home", "g2"}, {"g2", "home"}} {
		move(3000, 3400, to[0])
		move(15495, 15495, to[1])
		write()
	}

	feeds := map[string][]feedEvent{}
	for name, g := range s.Groups {
		feeds[name] = readFeed(t, g.Nodes[0], "from=0")
	}
	handovers := slices.DeleteFunc(slices.Clone(feeds["g2"]), func(e feedEvent) bool { return e.Move == "" })
	if got := readFeed(t, s.Groups["g2"].Nodes[0], "prefix=none&from="+handovers[0].Cursor); fmt.Sprint(got) != fmt.Sprint(handovers[1:]) {
		t.Errorf("a filtered reader that resumes got %v, want %v", got, handovers[1:])
	}
	read, gave := map[string]int{}, map[string]bool{}
	for advanced := true; advanced; {
		advanced = false
		for _, name := range []string{"g2", "home"} {
			for ; len(feeds[name]) > 0; feeds[name], advanced = feeds[name][1:], true {
				e := feeds[name][0]
				if e.Event == "took" && !gave[fmt.Sprint(e.Move, e.Slots, e.Group, name)] {
					break
				}
				switch e.Event {
				case "gave":
					gave[fmt.Sprint(e.Move, e.Slots, name, e.Group)] = true
				case "change":
					key := e.Command[1]
					read[key]++
					if want := []string{"RPUSH", key, fmt.Sprint(read[key])}; !slices.Equal(e.Command, want) {
						t.Fatalf("%s at index %d: got %q, want %q", name, e.Index, e.Command, want)
					}
				}
			}
		}
	}
	if fmt.Sprint(read) != fmt.Sprint(written) {
		t.Errorf("read %v changes, want %v", read, written)
	}
}
