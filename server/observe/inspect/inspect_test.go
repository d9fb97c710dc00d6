package inspect

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

func TestHistoryKeepsAnHour(t *testing.T) {
	var h history
	var c Counters
	var syncs api.Histogram
	now := time.Unix(1000, 0)
	for range 2 * maxSamples {
		now = now.Add(SampleInterval)
		c.Latency[200] += 100
		c.Commands += 100
		syncs.Count, syncs.Sum = syncs.Count+10, syncs.Sum+30*time.Millisecond
		h.record(now, c, syncs)
	}
	all := h.since(0)
	if got, want := time.UnixMilli(all[0].Time), now.Add(SampleInterval-time.Hour); !got.Equal(want) {
		t.Errorf("the oldest sample is from %v, want %v", got, want)
	}
	last := h.since(now.UnixMilli() - 1)
	if len(last) != 1 || last[0].Commands != 50 || last[0].Sync != 3 || last[0].LatencyP99 == 0 {
		t.Errorf("got %+v, want one sample of 50 commands a second and 3 ms a sync", last)
	}
	if got := h.recent(now, c).Commands; got != 50 {
		t.Errorf("recent load is %v commands a second, want 50", got)
	}
}

func TestLastingFindingsAreLoggedOnce(t *testing.T) {
	var out bytes.Buffer
	l := findingLog{log: slog.New(slog.NewTextHandler(&out, nil))}
	full := []diagnosis.Finding{{Code: diagnosis.MemoryFull, Severity: diagnosis.Warning}, {Code: diagnosis.Hot, Severity: diagnosis.Notice}}
	for i, step := range []struct {
		findings []diagnosis.Finding
		want     string
	}{{full, ""}, {nil, ""}, {full, ""}, {full, "level=WARN"}, {full, ""}, {nil, "resolved"}, {nil, ""}} {
		out.Reset()
		l.update(&diagnosis.Report{Findings: step.findings})
		if got := out.String(); !strings.Contains(got, step.want) || strings.Count(got, "\n") != min(len(step.want), 1) {
			t.Errorf("step %d logged %q, want %q", i, got, step.want)
		}
	}
}
