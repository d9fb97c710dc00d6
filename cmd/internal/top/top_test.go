package top

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

func sample(ms int64, commands float64) inspect.Sample {
	return inspect.Sample{Time: ms, Load: diagnosis.Load{Commands: commands}}
}

func TestSeriesAddsNodesThatSampleAtDifferentMoments(t *testing.T) {
	history := mergeHistory(
		map[string][]inspect.Sample{"dead": {sample(100, 99), sample(1900, 10)}, "live": {sample(2100, 1), sample(4100, 2)}},
		map[string][]inspect.Sample{"live": {sample(4100, 2), sample(6100, 3), sample(8100, 4)}}, time.UnixMilli(1000))
	got := series(history, time.UnixMilli(9000), 5, func(sum float64, s inspect.Sample) float64 { return sum + s.Commands })
	if want := []float64{0, 10, 11, 2, 3}; !slices.Equal(got, want) || len(history["live"]) != 4 {
		t.Errorf("got %v from %v, want %v", got, history, want)
	}
}

func TestScreenFits(t *testing.T) {
	c := diagnosis.Cluster{Time: time.UnixMilli(9000), Members: []diagnosis.Member{
		{ID: "n1", Voter: true, Up: true, Node: &diagnosis.Node{Role: "leader"}}, {ID: "n2", Voter: true, Up: true}, {ID: "n3", Voter: true},
	}}
	st := state{report: &admin.Report{Report: diagnosis.Diagnose(c)}, history: map[string][]inspect.Sample{"n1": {sample(7000, 5)}}}
	for i := range topkeys.Count {
		key := topkeys.Key{DB: i % 2, Name: fmt.Sprint("key\x1b[2J", strings.Repeat("日", 9*i))}
		st.hot.Keys = append(st.hot.Keys, topkeys.HotKey{Key: key, Rate: float64(1000 - i)})
		st.large.Keys = append(st.large.Keys, topkeys.LargeKey{Key: key, Type: "hash", Bytes: 1 << (30 - i)})
	}
	for _, columns := range []int{1, 20, 60, 72, 80, 133, 300} {
		for _, rows := range []int{2, 5, 12, 24, 70} {
			lines, text := st.screen(columns, rows), ""
			for _, l := range lines[:rows-1] {
				if text += l.String() + "\n"; l.Width() > columns {
					t.Errorf("%dx%d: line too wide: %s", columns, rows, l)
				}
			}
			isComplete := strings.Contains(text, "Latency p99") && strings.Contains(text, "1.0 GiB") && strings.HasPrefix(lines[rows-1].String(), "q quit")
			if len(lines) != rows || strings.Contains(text, "\x1b") || columns >= 80 && rows >= 24 && !isComplete {
				t.Errorf("%dx%d:\n%s", columns, rows, text)
			}
		}
	}
}
