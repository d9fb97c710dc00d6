package latency

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// Only spikes above the threshold are kept: the longest per second, and the latest 160.
func TestEventsAreKept(t *testing.T) {
	m := NewMonitor(new(atomic.Int64))
	m.Observe(Command, time.Hour)
	m.Threshold.Store(10)
	m.Observe(Command, 9*time.Millisecond)
	if len(m.Events()) != 0 {
		t.Fatalf("got %+v", m.Events())
	}
	m.Observe(Command, 10*time.Millisecond)
	if e, ok := m.Event(Command); !ok || len(e.Spikes) != 1 || e.Worst != 10 {
		t.Errorf("got %+v", e)
	}
	m.Reset()
	for at := range int64(200) {
		m.add(Command, Spike{at, 5})
		m.add(Command, Spike{at, at})
		m.add(Command, Spike{at, 3})
	}
	e, _ := m.Event(Command)
	if len(e.Spikes) != maxSpikes || e.Spikes[0] != (Spike{40, 40}) || e.Spikes[159] != (Spike{199, 199}) || e.Worst != 199 {
		t.Errorf("%d spikes from %+v on, the worst %d", len(e.Spikes), e.Spikes[0], e.Worst)
	}
	m.add(DiskWrite, Spike{1, 1})
	if n := m.Reset("COMMAND", "x"); n != 1 || len(m.Events()) != 1 {
		t.Errorf("%d forgotten, %+v left", n, m.Events())
	}
}

// The expected graph was recorded from Valkey 8.0.
func TestGraph(t *testing.T) {
	e := Event{Name: "command", Worst: 90, Spikes: []Spike{
		{1798007041, 11}, {1798007042, 20}, {1798007043, 90}, {1798007044, 48}, {1798007045, 30},
	}}
	want := "command - high 90 ms, low 11 ms (all time high 90 ms)\n" + strings.Repeat("-", 80) + "\n" +
		"  #  \n" +
		"  |  \n" +
		"  |# \n" +
		"_o||#\n" +
		"     \n" +
		"65432\n" +
		"sssss\n"
	if got := e.Graph(time.Unix(1798007047, 0)); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := ago(0, time.Unix(3600, 0)) + ago(0, time.Unix(119, 0)) + ago(0, time.Unix(200000, 0)); got != "1h1m2d" {
		t.Errorf("got %s", got)
	}
}
