//go:build linux

package storm

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// A state is a condition of the cluster during one phase.
type state struct {
	name string
	// run establishes the condition, runs the phase's load, and ends the condition.
	run         func(r *run, ctx context.Context, p *phase) error
	minVoters   int
	duringFills bool // it also suits the phases that write the data
	needsVolume bool
}

var (
	steady  = &state{name: "steady", run: (*run).runLoad}
	skipped = &state{name: "skipped", run: func(*run, context.Context, *phase) error { return nil }}
	joining = &state{name: "joining", run: (*run).whileJoining}
)

var states = []*state{
	joining,
	{name: "full", run: (*run).whileFull},
	{name: "snapshot", run: (*run).whileSaving},
	{name: "tools", run: (*run).withTools},
	{name: "stopped voter", run: (*run).whileStopped, minVoters: 3, duringFills: true},
	{name: "catching up", run: (*run).whileCatchingUp, minVoters: 3, duringFills: true},
	{name: "slow disk", run: (*run).withSlowDisk, needsVolume: true},
	{name: "full disk", run: (*run).withFullDisk, needsVolume: true},
}

// absence is how long a voter is gone before the load starts, so that the leader has noticed.
const absence = 2 * time.Second

// whileFull takes up the free memory with values that are too large to go cold.
func (r *run) whileFull(ctx context.Context, p *phase) error {
	ballast := dataset{number: 9, shape: shapes[0], size: mib + 64*kib, elements: 1, keys: r.settings.limit / mib * r.groups}
	if err := r.runLoad(ctx, &phase{data: ballast, fills: true, form: pipeline, route: r.routes()[0], clients: 2, depth: 1}); err != nil {
		return err
	}
	if err := r.runLoad(ctx, p); err != nil {
		return err
	}
	return r.deleteKeys(ctx, ballast)
}

func (r *run) whileSaving(ctx context.Context, p *phase) error {
	return r.runLoadDuring(ctx, p, func() error { r.cluster.snapshot(ctx); return nil })
}

// whileJoining adds a voter with the first node's settings to the home group.
func (r *run) whileJoining(ctx context.Context, p *phase) error {
	r.cluster.snapshot(ctx)
	if err := r.cluster.join(); err != nil {
		return err
	}
	return r.runLoad(ctx, p)
}

func (r *run) whileStopped(ctx context.Context, p *phase) error {
	n := r.cluster.nodes[r.voters-1]
	r.logf("  pausing %s", n.Name)
	n.Pause()
	defer n.Resume()
	time.Sleep(absence)
	return r.runLoad(ctx, p)
}

// whileCatchingUp runs the load without a voter, and again while the voter returns.
func (r *run) whileCatchingUp(ctx context.Context, p *phase) error {
	n := r.cluster.nodes[r.voters-1]
	r.logf("  stopping %s", n.Name)
	n.Kill()
	time.Sleep(absence)
	if err := r.runLoad(ctx, p); err != nil {
		return err
	}
	if p.pick%2 == 0 {
		r.cluster.snapshot(ctx)
	}
	r.logf("  starting %s", n.Name)
	if err := n.Start(); err != nil || p.fills {
		return err
	}
	return r.runLoad(ctx, p)
}

func (r *run) withSlowDisk(ctx context.Context, p *phase) error {
	const syncTime, readTime, duration = 200 * time.Millisecond, 10 * time.Millisecond, 3 * time.Second
	n := r.pickNode(p)
	r.logf("  slowing the disk of %s", n.Name)
	n.Volume.Slow(syncTime)
	n.Volume.SlowReads(readTime)
	defer n.Volume.Heal()
	// Heal the disk after a while, or a load with a single client would take hours.
	defer time.AfterFunc(duration, n.Volume.Heal).Stop()
	return r.runLoad(ctx, p)
}

func (r *run) withFullDisk(ctx context.Context, p *phase) error {
	n := r.pickNode(p)
	r.logf("  filling the disk of %s", n.Name)
	n.Volume.Fill(4 * mib)
	defer n.Volume.Heal()
	return r.runLoad(ctx, p)
}

// withTools reads the archive or a new backup with a subcommand, in a node's cgroup. A tool may refuse its work.
func (r *run) withTools(ctx context.Context, p *phase) error {
	n, source := r.pickNode(p), r.cluster.archiveDir()
	var tools [][]string
	if !r.archive {
		source = filepath.Join(r.cluster.scratchDir(), "backup.rdb")
		tools = append(tools, []string{"backup", source, "--node", n.RESPAddr()})
	}
	readers := [][]string{
		{"verify", source},
		{"restore", source, "--node", n.RESPAddr(), "--prefix", p.data.prefix(), "--replace"},
		{"restore", source, "--node-id", "restored", "--data-dir", filepath.Join(r.cluster.scratchDir(), "restored")},
	}
	tools = append(tools, readers[p.pick/10%len(readers)])
	return r.runLoadDuring(ctx, p, func() error {
		for _, args := range tools {
			r.logf("  in the cgroup of %s: raftkv %s", n.Name, strings.Join(args, " "))
			if err := n.startTool(r.opts.Binary, args); err != nil {
				return err
			}
			if err := await(ctx, n.toolExited); err != nil {
				return fmt.Errorf("raftkv %s: %w", args[0], err)
			}
			r.logf("  raftkv %s: %.200s", args[0], n.tool.LogTail(1))
		}
		return nil
	})
}

// pickNode returns the node that a phase's state affects.
func (r *run) pickNode(p *phase) *node { return r.cluster.nodes[p.pick%(r.groups*r.voters)] }
