// Package status implements raftkv status, which shows a cluster's diagnosis. The diagnosis comes from
// a node; this package only formats it.
package status

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// minInterval is the shortest --interval. A node reuses a diagnosis for about that long.
const minInterval = 250 * time.Millisecond

// Flags is the command line of raftkv status.
type Flags struct {
	config.Remote
	Watch    bool           `group:"other" short:"w" help:"Keep updating until q or Ctrl-C. If the node stops answering, ask another member."`
	Interval *time.Duration `group:"other" placeholder:"DURATION" help:"Time between the updates of --watch (default: 2s)."`
	JSON     bool           `group:"other" name:"json" help:"Print the diagnosis as JSON; with --watch, one line for each update."`
	Help     bool           `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "status", "Diagnoses a running cluster: a verdict, a row for each node, and each problem with its cause and a next step. " +
		"Any node can answer, even without a leader. See raftkv help operating.\n\n" +
		"Exit status: 0 if the cluster is healthy, 5 if it is degraded, 6 if it is unavailable, 7 if the node does not answer, " +
		"1 for other errors such as a wrong password, 2 for a usage error."
}

// Check implements config.Declaration.
func (f *Flags) Check() error {
	switch {
	case f.Interval == nil:
		f.Interval = new(2 * time.Second)
	case !f.Watch:
		return config.Usagef("--interval needs --watch")
	}
	return CheckInterval(*f.Interval)
}

// CheckInterval validates an --interval flag.
func CheckInterval(d time.Duration) error {
	if d < minInterval {
		return config.Usagef("--interval must be at least %s, not %s", minInterval, d)
	}
	return nil
}

// RunOnce prints one diagnosis and returns its verdict.
func (f *Flags) RunOnce(ctx context.Context, s *admin.Session, out *terminal.Output) (diagnosis.Verdict, error) {
	r, err := s.Report(ctx)
	if err != nil {
		if f.JSON {
			err = errors.Join(err, f.printFailure(out, err))
		}
		return "", err
	}
	return r.Verdict, f.print(out, r)
}

// RunWatch shows diagnoses until the user quits or ctx is done. Only the first must succeed.
func (f *Flags) RunWatch(ctx context.Context, s *admin.Session, out *terminal.Output) error {
	r, err := s.Report(ctx)
	if err != nil {
		return err
	}
	if out.Interactive() && !f.JSON {
		return out.Live(ctx, *f.Interval, screen(r, nil), func(ctx context.Context) terminal.View {
			next, err := s.Report(ctx)
			if err == nil {
				r = next
			}
			return screen(r, err)
		})
	}
	err = f.print(out, r)
	for tick := time.Tick(*f.Interval); err == nil && terminal.Await(ctx, tick); {
		switch r, failure := s.Report(ctx); {
		case ctx.Err() != nil:
		case failure != nil:
			err = f.printFailure(out, failure)
		default:
			err = f.print(out, r)
		}
	}
	return err
}

func (f *Flags) print(out *terminal.Output, r *admin.Report) error {
	if f.JSON {
		return out.PrintJSON(r.JSON, !f.Watch)
	}
	lines := render(r, nil, out.Width())
	if f.Watch {
		lines = append(lines, nil)
	}
	return out.Print(lines...)
}

func (f *Flags) printFailure(out *terminal.Output, failure error) error {
	if !f.JSON {
		return out.Print(terminal.Plain.Text(time.Now().Format(time.TimeOnly)+" "+failure.Error()), nil)
	}
	text, err := json.Marshal(map[string]any{"verdict": "unknown", "error": failure.Error(), "time": time.Now()})
	if err != nil {
		return err
	}
	return out.PrintJSON(text, !f.Watch)
}

// screen returns the view of --watch. If the last update failed, r is the last known state.
func screen(r *admin.Report, failure error) terminal.View {
	return func(columns, rows int) []terminal.Line {
		return terminal.WithFooter(render(r, failure, columns), terminal.Dim.Text("q quit"), rows)
	}
}
