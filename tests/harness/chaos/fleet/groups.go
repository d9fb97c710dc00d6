//go:build linux

package fleet

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Split divides the unstarted nodes into groups of the given size, named home, g2, g3 and so on.
// Methods that involve a leader then work only on the groups.
func (f *Fleet) Split(size int) (groups []*Fleet) {
	for nodes := range slices.Chunk(f.Nodes, size) {
		g := &Fleet{Nodes: nodes, Net: f.Net, Group: shard.Home}
		if len(groups) > 0 {
			g.Group = fmt.Sprint("g", len(groups)+1)
		}
		for _, n := range nodes {
			n.group = g.Group
		}
		groups = append(groups, g)
	}
	return groups
}

// groupFlags returns the flags that depend on sharding. MovePauses needs the debug log.
func (n *Node) groupFlags() []string {
	switch n.group {
	case "":
		return nil
	case shard.Home:
		return []string{"--log-level", "debug"}
	}
	return []string{"--log-level", "debug", "--group", n.group}
}

// Admin repeats an idempotent command at the leader until it succeeds.
func (f *Fleet) Admin(args ...any) error {
	ctx, cancel := context.WithTimeout(context.Background(), proc.Timeout)
	defer cancel()
	return proc.Poll(proc.Timeout, func() error {
		leader, _ := f.Leader()
		if leader == nil {
			return fmt.Errorf("%v: no leader", args)
		}
		if _, err := leader.Do(ctx, args...); err != nil {
			return fmt.Errorf("%v: %w", args, err)
		}
		return nil
	})
}

// AddGroups adds running groups to the home group f, without waiting for their slots.
func (f *Fleet) AddGroups(groups []*Fleet) error {
	if err := f.Admin("CONFIG", "SET", "cross-slot", "refuse"); err != nil {
		return err
	}
	for _, g := range groups {
		if err := f.Admin("RAFT.GROUP", "ADD", g.Group, g.Nodes[0].RaftAddr()); err != nil {
			return err
		}
	}
	return nil
}

// Groups runs RAFT.GROUP LIST at the first node.
func (f *Fleet) Groups() ([]proc.Group, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	reply, err := f.Nodes[0].Do(ctx, "RAFT.GROUP", "LIST")
	if err != nil {
		return nil, err
	}
	return proc.ParseGroups(reply)
}

// AwaitBalanced waits until the home group f reports that no slots are left to move.
func (f *Fleet) AwaitBalanced(limit time.Duration) error {
	if err := f.AwaitCaughtUp(limit); err != nil { // the first node must know the latest plan
		return err
	}
	return proc.Poll(limit, func() error {
		time.Sleep(50 * time.Millisecond) // each poll involves all leaders
		groups, err := f.Groups()
		if err != nil {
			return err
		}
		return proc.Balanced(groups)
	})
}

var movedLine = regexp.MustCompile(`moved slots.* pause="?([^\s"]+)`)

// MovePauses returns how long each completed move has paused writes, sorted. It reads the nodes' logs.
// The pause is 0 if the source's leader changed during the move.
func (f *Fleet) MovePauses() (pauses []time.Duration, err error) {
	for _, n := range f.Nodes {
		text, err := os.ReadFile(n.LogPath)
		if err != nil {
			return nil, err
		}
		for _, match := range movedLine.FindAllSubmatch(text, -1) {
			pause, err := time.ParseDuration(string(match[1]))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", n.LogPath, err)
			}
			pauses = append(pauses, pause)
		}
	}
	slices.Sort(pauses)
	return pauses, nil
}

// Recreate stops the group's nodes, and starts them as a new, empty group.
func (f *Fleet) Recreate(limit time.Duration) error {
	for _, n := range f.Nodes {
		n.Kill()
		if err := n.Wipe(); err != nil {
			return err
		}
	}
	return f.Start(limit)
}
