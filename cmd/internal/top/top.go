// Package top implements raftkv top, a live view of a cluster's load and its hottest and largest keys.
// The nodes measure and keep the history; this package polls and draws.
package top

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/status"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

const (
	// maxHistory fills the charts of a terminal that is 600 columns wide.
	maxHistory = 10 * time.Minute
	// historyOverlap is how much history is requested again, because the nodes' clocks may differ.
	historyOverlap = 30 * time.Second
	// scanRate limits the keys scanned per second, on average, in the search for large keys.
	scanRate = 20_000
	// printedRows is the height of the layout if the output is not a terminal.
	printedRows = 36
)

// Flags is the command line of raftkv top.
type Flags struct {
	config.Remote
	Interval time.Duration `group:"other" default:"2s" help:"Time between updates."`
	Once     bool          `group:"other" help:"Print once and exit, as when the output is not a terminal."`
	Help     bool          `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "top", "Shows a cluster's command rate and latency, and its hottest and largest keys, until q or Ctrl-C. " +
		"Key rates are estimated from samples. The largest keys come from a throttled scan, which is repeated less often the more keys there are. " +
		"If the node stops answering, another member is asked."
}

// Check implements config.Declaration.
func (f *Flags) Check() error { return status.CheckInterval(f.Interval) }

// Run shows the cluster until the user quits or ctx is done. Only the first update must succeed.
func (f *Flags) Run(ctx context.Context, s *admin.Session, out *terminal.Output) error {
	var st state
	if err := st.update(ctx, s); err != nil {
		return err
	}
	if f.Once || !out.Interactive() {
		return out.Print(st.render(out.Width(), printedRows)...)
	}
	return out.Live(ctx, f.Interval, st.screen, func(ctx context.Context) terminal.View {
		st.failure = st.update(ctx, s)
		return st.screen
	})
}

// state is the data on the screen. update replaces its parts and never modifies them, so a copy is
// an immutable snapshot.
type state struct {
	report  *admin.Report
	history map[string][]inspect.Sample // by node ID, oldest first
	hot     topkeys.HotKeys
	large   topkeys.LargeKeys
	scanned time.Time // when large was fetched
	failure error     // of the last update
}

func (st *state) update(ctx context.Context, s *admin.Session) error {
	r, err := s.Report(ctx)
	if err != nil {
		return err
	}
	if r.Limited {
		return fmt.Errorf("%s runs an older release without the data for raftkv top: ask an upgraded node, or use raftkv status", r.Reporter)
	}
	since := r.Time.Add(-maxHistory)
	if st.report != nil && st.report.Reporter == r.Reporter && st.report.Time.After(since) {
		since = st.report.Time.Add(-historyOverlap)
	}
	var samples map[string][]inspect.Sample
	var hot topkeys.HotKeys
	if err := s.Query(ctx, &samples, "RAFT.INSPECT", "HISTORY", strconv.FormatInt(since.UnixMilli(), 10)); err != nil {
		return err
	}
	if err := s.Query(ctx, &hot, "RAFT.INSPECT", "HOTKEYS"); err != nil {
		return err
	}
	st.report, st.hot, st.history = r, hot, mergeHistory(st.history, samples, r.Time.Add(-maxHistory))
	if st.large.Finished.IsZero() || time.Since(st.scanned).Seconds()*scanRate >= float64(st.large.Scanned) {
		var large topkeys.LargeKeys
		if err := s.Query(ctx, &large, "RAFT.INSPECT", "BIGKEYS"); err != nil {
			return err
		}
		st.large, st.scanned = large, time.Now()
	}
	return nil
}

// mergeHistory returns the samples of both histories that are not before oldest. It keeps those of
// nodes that have died or restarted.
func mergeHistory(old, recent map[string][]inspect.Sample, oldest time.Time) map[string][]inspect.Sample {
	merged := map[string][]inspect.Sample{}
	for _, history := range []map[string][]inspect.Sample{old, recent} {
		for id, samples := range history {
			after := oldest.UnixMilli()
			if have := merged[id]; len(have) > 0 {
				after = have[len(have)-1].Time
			}
			if i := slices.IndexFunc(samples, func(s inspect.Sample) bool { return s.Time > after }); i >= 0 {
				merged[id] = append(merged[id], samples[i:]...)
			}
		}
	}
	return merged
}
