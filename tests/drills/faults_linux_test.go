//go:build integration

package drills

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	volume      = "size=16m,nr_inodes=1000"
	slowDiskEnv = "RAFTKV_SLOW_DISK=60ms"
	// everything is the cost of a fault with which no failure is tolerated.
	everything = 99
)

// A fault afflicts one voter.
type fault struct {
	name string
	code diagnosis.Code
	// cost is the most by which the fault may lower the tolerated failures.
	cost    int
	prepare func(n *proc.Node)           // called before the node starts; may be nil
	inject  func(s *scene, n *proc.Node) // may be nil
}

// pairedFaults is in the order of injection: those that need a working cluster come first.
var pairedFaults = []fault{diverged, slowDisk, stuck, hungDisk, fullDisk, cutFromLeader, cutToLeader, cutToFollower, frozen, dead}

// unpairedFaults do not affect replication, or do so like one of pairedFaults.
var unpairedFaults = []fault{noInodes, blockedPort, lagging, crowded, importing}

var (
	diverged = fault{"diverged", diagnosis.Diverged, 1, setEnv("RAFTKV_FAULT=drop-tail"), (*scene).diverge}
	slowDisk = fault{"slow-disk", diagnosis.DiskSlow, 0, setEnv(slowDiskEnv), nil}
	stuck    = fault{"stuck", diagnosis.SlowEntry, everything, setEnv("RAFTKV_FAULT=poison"), func(s *scene, n *proc.Node) {
		s.Observer.MustDo("SET", "poison:stall:"+n.LogPath, "v")
	}}
	hungDisk = fault{"hung-disk", diagnosis.DiskHung, 1,
		func(n *proc.Node) { n.Env = append(n.Env, "RAFTKV_FAULT_DISK="+n.LogPath+".stall") },
		func(s *scene, n *proc.Node) { proc.Must(s.t, os.WriteFile(n.LogPath+".stall", nil, 0o600)) },
	}
	noInodes = fault{"no-inodes", diagnosis.DiskFull, 1, nil, func(s *scene, n *proc.Node) { exhaustInodes(s.t, n) }}
	fullDisk = fault{"full-disk", diagnosis.DiskFull, 1, nil, func(s *scene, n *proc.Node) { fill(s.t, n.Dir, 0) }}

	cutFromLeader = fault{"cut-from-leader", diagnosis.Partition, 1, nil, func(s *scene, n *proc.Node) { s.cut(s.Observer, n) }}
	cutToLeader   = fault{"cut-to-leader", diagnosis.Partition, 0, nil, func(s *scene, n *proc.Node) { s.cut(n, s.Observer) }}
	cutToFollower = fault{"cut-to-follower", diagnosis.Partition, 1, nil, func(s *scene, n *proc.Node) { s.cut(n, s.Nodes[1]) }}
	blockedPort   = fault{"blocked-port", diagnosis.Partition, 1, nil, func(s *scene, n *proc.Node) {
		for _, other := range s.Others(n) {
			s.cut(other, n)
		}
	}}
	frozen = fault{"frozen", diagnosis.NodeDown, 1, nil, func(_ *scene, n *proc.Node) { n.Signal(syscall.SIGSTOP) }}
	dead   = fault{"dead", diagnosis.NodeDown, 1, nil, func(_ *scene, n *proc.Node) { n.Kill() }}

	lagging = fault{"lagging", diagnosis.Lagging, 1, nil, func(s *scene, n *proc.Node) {
		// If n could reach the other followers, it would ask one of them to take over, and then catch up.
		for _, follower := range s.Others(n) {
			if follower != s.Observer {
				s.cut(n, follower)
			}
		}
		s.cut(s.Observer, n)
		for range 10_001 {
			s.Observer.MustDo("INCR", "counter")
		}
	}}
	crowded = fault{"maxclients", diagnosis.MaxClients, everything, nil, func(_ *scene, n *proc.Node) {
		n.MustDo("CONFIG", "SET", "maxclients", "1") // this client stays connected
	}}
	importing = fault{"import", diagnosis.ImportOpen, everything, nil, func(s *scene, _ *proc.Node) {
		s.Observer.MustDo("RAFT.IMPORT", "OPEN", "drill", "owner", "EXCLUSIVE", "FORCE")
	}}
)

func setEnv(variable string) func(*proc.Node) {
	return func(n *proc.Node) { n.Env = append(n.Env, variable) }
}

// diverge writes concurrently, so that n drops the tail of a batch, until an audit has marked it.
func (s *scene) diverge(n *proc.Node) {
	proc.Eventually(s.t, proc.Timeout, n.ID+" diverges", func() error {
		var wg sync.WaitGroup
		for range 16 {
			wg.Go(func() { s.Observer.Client().Incr(s.t.Context(), "counter") })
		}
		wg.Wait()
		s.Observer.MustDo("RAFT.AUDIT")
		if status, err := n.Status(); err != nil || status.Role != "diverged" {
			return fmt.Errorf("%+v, %v", status, err)
		}
		return nil
	})
}

// fill leaves the given number of bytes free on dir's volume, until the returned file is removed.
func fill(t *testing.T, dir string, free int64) (path string) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	proc.Must(t, err)
	defer f.Close()
	size, err := f.Write(make([]byte, 17<<20))
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling %s: %v", dir, err)
	}
	proc.Must(t, f.Truncate(int64(size)-free))
	return f.Name()
}

func exhaustInodes(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a remount", func() error { // fails if the node creates a file meanwhile
		var fs syscall.Statfs_t
		proc.Must(t, syscall.Statfs(n.Dir, &fs))
		return syscall.Mount("", n.Dir, "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", fs.Files-fs.Ffree))
	})
}
