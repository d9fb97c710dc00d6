// Package upgrade implements raftkv upgrade. It only sends RAFT.UPGRADE and prints the outcome: the cluster
// checks its nodes, and completes an interrupted upgrade by itself.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
)

// Flags is the command line of raftkv upgrade.
type Flags struct {
	config.Remote
	DryRun bool          `group:"other" help:"Check all nodes and print what finalizing would do, but change nothing."`
	Wait   time.Duration `group:"other" default:"2m" help:"How long to wait for all groups to reach the new version."`
	Help   bool          `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "upgrade", "Finalizes an upgrade, through any node: raises the cluster version of all groups, which enables the new binary's " +
		"fixes and features. Every node must be up and run that binary. Afterwards, no node can return to the previous one. " +
		"See raftkv help upgrade.\n\n" +
		"Exit status: 0 if the upgrade is finalized (with --dry-run: if it can be), 1 if it was refused or is unfinished, 2 for a usage error, " +
		"7 if the node does not answer."
}

// Check implements config.Declaration.
func (f *Flags) Check() error {
	if f.Wait <= 0 {
		return config.Usagef("--wait must be positive, not %s", f.Wait)
	}
	return nil
}

// Run finalizes the upgrade, or only prints the plan.
func (f *Flags) Run(ctx context.Context, s *admin.Session, out *terminal.Output) error {
	ctx, cancel := admin.WithWait(ctx, f.Wait)
	defer cancel()
	printf := func(format string, args ...any) error {
		return out.Print(terminal.Plain.Text(fmt.Sprintf(format, args...)))
	}
	p, err := f.fetchPlan(ctx, s)
	if err != nil {
		return err
	}
	if p.from == p.to {
		return printf("The cluster is already at version %d, the newest that its nodes support.", p.to)
	}
	err = printf("The cluster is at version %d, and all nodes support %d. Finalizing:", p.from, p.to)
	for _, change := range append(p.changes, "prevents a return to the previous binary") {
		err = errors.Join(err, printf("  - %s", change))
	}
	if err != nil {
		return err
	}
	if f.DryRun {
		return printf("Nothing was changed. To finalize, run this command without --dry-run.")
	}
	if err := f.finalize(ctx, s); err != nil {
		return err
	}
	return printf("The cluster is now at version %d.", p.to)
}

// plan is the reply to RAFT.UPGRADE DRYRUN.
type plan struct {
	from, to int64
	changes  []string
}

func (f *Flags) fetchPlan(ctx context.Context, s *admin.Session) (p plan, err error) {
	reply, err := s.Do(ctx, f.Wait, "RAFT.UPGRADE", "DRYRUN")
	switch {
	case ctx.Err() != nil:
		return p, context.Cause(ctx)
	case admin.IsUnknownCommand(err):
		return p, errors.New("this node does not support RAFT.UPGRADE: start all nodes with the new binary first")
	case client.Code(err) == "ERR":
		return p, errors.New(strings.Replace(err.Error(), "ERR ", "", 1))
	case err != nil:
		return p, err
	}
	p.from, p.to = admin.Field(reply, "cluster-version").Int, admin.Field(reply, "target-version").Int
	for _, change := range admin.Field(reply, "changes").Elems {
		p.changes = append(p.changes, change.Text())
	}
	if p.to == 0 {
		return p, errors.New("invalid reply to RAFT.UPGRADE")
	}
	return p, nil
}

// finalize sends RAFT.UPGRADE. If the outcome is open, it repeats the command until it succeeds.
func (f *Flags) finalize(ctx context.Context, s *admin.Session) error {
	err := s.Change(ctx, f.Wait, "RAFT.UPGRADE")
	if ctx.Err() == nil && !admin.IsTransient(err) && !errors.Is(err, admin.ErrNoAnswer) {
		return err
	}
	for err != nil {
		if !sleep.For(ctx, admin.PollInterval) {
			return fmt.Errorf("%v (%v); if finalizing has begun, it completes by itself: see raftkv status", context.Cause(ctx), err)
		}
		if next := s.Change(ctx, f.Wait, "RAFT.UPGRADE"); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return nil
}
