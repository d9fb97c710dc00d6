package cli

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/fsm/shard"
)

// groupPollInterval is longer than pollInterval, because each poll makes a node ask all groups.
const groupPollInterval = 300 * time.Millisecond

// checkGroups refuses to start only some of the groups that have data, because their slots would be down.
func (r *localCluster) checkGroups() error {
	for count := config.MaxLocalGroups; count > r.cfg.Groups; count-- {
		n := r.cfg.Node(count * config.LocalNodes)
		if _, err := os.Stat(n.DataDir); err == nil {
			return fmt.Errorf("%s has the data of %d groups: use make run GROUPS=%[2]d (or raftkv run-local --groups %[2]d). If raftkv group remove %s has finished, delete %s-node* instead",
				r.cfg.DataDir, count, n.Group, filepath.Join(r.cfg.DataDir, n.Group))
		}
	}
	return nil
}

// waitForGroups waits until all groups have joined and the slots are balanced, and returns node1's status.
// If nothing advances for formTimeout, it prints why and leaves the nodes running, so that the user can
// remove the cause.
func (r *localCluster) waitForGroups(signals <-chan os.Signal, st *localStatus) (_ *localStatus, stopped bool, err error) {
	fmt.Fprintln(r.out, "Waiting until the slots are balanced ...")
	pending := st
	for advanced := time.Now(); time.Since(advanced) < formTimeout; {
		select {
		case <-signals:
			return nil, true, nil
		case n := <-r.exits:
			n.done = true
			return nil, false, fmt.Errorf("%s did not start: %s", n.NodeID, lastLine(n.log))
		case <-time.After(groupPollInterval):
		}
		pending = r.pendingStatus()
		next, err := fetchStatus(r.nodes[0])
		if err != nil {
			continue
		}
		if next.SlotsToMove() != st.SlotsToMove() {
			advanced = time.Now()
		}
		if st = next; pending == nil && st.Balanced() {
			return st, false, nil
		}
		if st.MovesPaused && st.SlotsToMove() > 0 && len(st.Groups) >= r.cfg.Groups {
			break
		}
	}
	fmt.Fprintln(r.out, "\nThe groups are not ready yet.")
	for _, f := range cmp.Or(pending, st).Findings {
		fmt.Fprintln(r.out, f.Cause, f.Next)
	}
	return st, false, nil
}

// pendingStatus returns the status of a node that is not ready, or nil if all are.
func (r *localCluster) pendingStatus() *localStatus {
	for group := range slices.Chunk(r.nodes, config.LocalNodes) {
		for _, n := range group {
			st, err := fetchStatus(n)
			if err != nil {
				return new(localStatus)
			}
			ready := st.formed() && st.hasAddresses(group) && st.Balanced() && (n.Group == "" || st.Group == n.Group)
			for _, g := range st.Groups {
				ready = ready && g.Status == shard.Active
			}
			if !ready && st.GroupStatus != shard.Retired {
				return st
			}
		}
	}
	return nil
}

// printGroups prints the node table and example commands of a sharded cluster.
func (r *localCluster) printGroups(st *localStatus) {
	fmt.Fprintf(r.out, "\n%d groups of three nodes are running:\n\n", r.cfg.Groups)
	table := tabwriter.NewWriter(r.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "  GROUP\tSLOTS\tNODE\tROLE\tREDIS CLIENTS\tHTTP\tRAFT\tPID")
	for _, n := range r.nodes {
		name, slots, role := cmp.Or(n.Group, shard.Home), "-", "-"
		if g := st.FindGroup(name); g != nil {
			if slots, role = fmt.Sprint(g.Slots), "follower"; g.Leader == n.NodeID {
				role = "leader"
			}
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\n", name, slots, n.NodeID, role, n.RESPAddr, n.HTTPAddr, n.RaftAddr, n.cmd.Process.Pid)
	}
	table.Flush()
	plain := ""
	if addr := r.nodes[0].ForwardAddr; addr != "" {
		plain = ",\nand " + addr + " serves all slots to any client"
	}
	fmt.Fprintf(r.out, `
Each command must keep to one slot. The ports above need cluster clients%[5]s. Try, in another shell:

  redis-cli -c -p %[1]d SET greeting hello
  redis-cli -c -p %[1]d MSET '{user1}:name' Ada '{user1}:city' London
  %[2]s group list --node %[3]s
  %[2]s group move 0 999 g2 --node %[3]s

The console is at http://%[4]s/.

Killed nodes are not restarted; the command to restart one will be printed here. Ctrl-C stops all nodes.
`, r.cfg.Port, commandLine(r.binary, nil), r.nodes[0].RESPAddr, r.nodes[0].HTTPAddr, plain)
}
