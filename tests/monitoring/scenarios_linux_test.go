//go:build integration

package monitoring

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

var scenarios = []scenario{
	{name: "healthy", start: startSecure, steps: []step{
		{do: (*cluster).checkDashboard},
		{do: (*cluster).lintScrape},
		{do: (*cluster).awaitQuiet},
	}},
	{name: "outage", start: startPlain, steps: []step{
		{kill(2), []string{"RaftKVNodeDown node3"}},
		{showsVerdict("1", "node-down"), []string{"RaftKVNodeDown node3"}},
		{kill(1), []string{"RaftKVUnavailable", "RaftKVNodeDown node2", "RaftKVNodeDown node3"}},
		{kill(0), []string{"RaftKVClusterNotScraped"}},
	}},
	{name: "memory", start: startPlain, steps: []step{
		{fillMemory(0.93), []string{"RaftKVMemoryAlmostFull"}},
		{fillMemory(1), []string{"RaftKVOutOfMemory"}},
		{(*cluster).leakConnections, []string{"RaftKVOutOfMemory", "RaftKVTooManyClients node2"}},
	}},
	{name: "storage", start: startPlain, steps: []step{
		{fillDisk(20 << 20), []string{"RaftKVDiskAlmostFull node3"}},
		{fillDisk(4 << 20), []string{"RaftKVDiskFull node3"}},
		{(*cluster).breakSnapshots, []string{"RaftKVDiskFull node3", "RaftKVSnapshotsFailing node3"}},
		{(*cluster).breakBackups, []string{"RaftKVDiskFull node3", "RaftKVSnapshotsFailing node3", "RaftKVBackupsFailing"}},
	}},

	{name: "scraping", nightly: true, start: startPlain, steps: []step{
		{do: (*cluster).evict},
		{(*cluster).restartWithoutMetrics, []string{"RaftKVNodeNotScraped"}},
		{func(c *cluster) { c.prometheus.scrape(c.t, c.name, c.job, nil) }, []string{"RaftKVClusterNotScraped"}},
	}},
	{name: "groups", nightly: true, start: startSharded, steps: []step{
		{(*cluster).checkGroupPanels, []string{"RaftKVGroupInactive g3"}},
		{do: (*cluster).addWaitingGroup},
		{do: (*cluster).lintScrape},
		{killInGroup(1), []string{"RaftKVUnavailable g2", "RaftKVNodeDown g2 node2"}},
		{killInGroup(0), []string{"RaftKVGroupDown g2"}},
		{showsVerdict("2", "few-voters", "few-voters", "group-unreachable"), []string{"RaftKVGroupDown g2"}},
		{(*cluster).moveToDeadGroup, []string{"RaftKVGroupDown g2", "RaftKVMovesBlocked home"}},
	}},
	{name: "gap", nightly: true, start: startWithOneBase, steps: []step{
		{(*cluster).deleteSegments, []string{"RaftKVArchiveGap"}},
	}},
	{name: "hung-disk", nightly: true, start: startStallable, steps: []step{
		{(*cluster).stallDisk, []string{"RaftKVNodeLagging node3"}},
		{do: func(c *cluster) { proc.Must(c.t, os.Remove(c.stallFile())) }},
	}},
	{name: "divergence", nightly: true, start: startDropping, steps: []step{
		{(*cluster).diverge, []string{"RaftKVDiverged node3"}},
	}},
	{name: "slow-disk", nightly: true, start: func(t *testing.T) *cluster { return fromDrill(drill.SlowDisks(t, 1)) }, steps: []step{
		{want: []string{"RaftKVDiskSlow node3"}},
	}},
	{name: "one-way", nightly: true, start: func(t *testing.T) *cluster { return fromDrill(drill.OneWayPartition(t)) }, steps: []step{
		{want: []string{"RaftKVPartition"}},
	}},
	{name: "cut-off", nightly: true, start: startCutOff, steps: []step{
		{(*cluster).awaitMinorityReport, []string{"RaftKVNodeDown victim"}},
		{showsVerdict("1", "node-down"), []string{"RaftKVNodeDown victim"}},
	}},
	{name: "learner", nightly: true, start: startPlain, steps: []step{
		{(*cluster).loseLearner, []string{"RaftKVNodeDown far", "RaftKVRecoveryPoint far"}},
	}},
	{name: "expiry", nightly: true, start: startExpiring, steps: []step{
		{want: []string{"RaftKVCertificateExpiring"}},
	}},
}

func startStallable(t *testing.T) *cluster {
	return startFaulty(t, func(c *cluster) string { return "RAFTKV_FAULT_DISK=" + c.stallFile() })
}

func startDropping(t *testing.T) *cluster {
	return startFaulty(t, func(*cluster) string { return "RAFTKV_FAULT=drop-tail" })
}

func startCutOff(t *testing.T) *cluster {
	d := drill.CutOff(t)
	c := fromDrill(d)
	c.victim = d.Observer
	return c
}

func startExpiring(t *testing.T) *cluster {
	d := drill.ExpiringCertificate(t)
	c := fromDrill(d)
	c.job = job{"scheme": "https", "tls_config": job{"ca_file": d.ClientFlags[1]}}
	return c
}

// startWithOneBase starts a cluster in which no new base snapshot repairs a broken chain before it is noticed.
func startWithOneBase(t *testing.T) *cluster {
	return startWith(t, func(c *cluster, nodes []*proc.Node) {
		c.job = job{"scrape_interval": "2s"} // the alert lasts only while the window has a sample from before the gap
		for _, n := range nodes {
			n.Flags = append(n.Flags, "--backup-every=1h")
		}
	})
}

func kill(node int) func(*cluster) { return func(c *cluster) { c.Nodes[node].Kill() } }

// loseLearner adds a learner, and kills it once it has caught up.
func (c *cluster) loseLearner() {
	proc.NewNode(c.t, "far", "--learner", "--join", c.Nodes[0].Raft).Start().WaitReady(proc.Timeout).Kill()
}

// fillMemory writes until the data takes the given share of maxmemory.
func fillMemory(share float64) func(*cluster) {
	return func(c *cluster) {
		leader, value := c.Leader(), strings.Repeat("x", maxMemory/64)
		for i := 0; c.dataBytes(leader) < share*maxMemory; i++ {
			leader.MustDo("SET", fmt.Sprint(share, ":", i), value)
		}
	}
}

func (c *cluster) dataBytes(n *proc.Node) (size float64) {
	_, text, _ := strings.Cut(c.metrics(n), "\nraftkv_keys_bytes ")
	_, err := fmt.Sscan(text, &size)
	proc.Must(c.t, err)
	return size
}

// evict turns the cluster into a full cache, which has the finding maxmemory but needs no attention.
func (c *cluster) evict() {
	leader, value, written := c.Leader(), strings.Repeat("x", maxMemory/64), 0
	leader.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	expr := c.expand(`count_over_time(raftkv_cluster:finding:max{raftkv_cluster="$cluster", code="maxmemory"}[$__rate_interval]) > 4
		unless on () count_over_time(ALERTS{raftkv_cluster="$cluster", alertname=~".*Memory.*"}[2s])`)
	eventually(c.t, "evictions without an alert", func() error {
		written++
		leader.MustDo("SET", fmt.Sprint("cached:", written), value)
		return c.prometheus.hasData(expr)
	})
}

func (c *cluster) leakConnections() {
	for range maxClients {
		conn, err := net.Dial("tcp", c.Nodes[1].RESP)
		proc.Must(c.t, err)
		c.t.Cleanup(func() { conn.Close() })
	}
}

// fillDisk leaves the given number of bytes free on the disk of node3.
func fillDisk(free int64) func(*cluster) {
	return func(c *cluster) {
		var fs syscall.Statfs_t
		proc.Must(c.t, syscall.Statfs(c.Nodes[2].Dir, &fs))
		f, err := os.CreateTemp(c.Nodes[2].Dir, "ballast")
		proc.Must(c.t, err)
		defer f.Close()
		proc.Must(c.t, syscall.Fallocate(int(f.Fd()), 0, 0, int64(fs.Bavail)*int64(fs.Bsize)-free))
	}
}

// breakBackups replaces the destination with a file. A node may recreate the directory in between.
func (c *cluster) breakBackups() {
	dir := filepath.Join(c.dir, "backups")
	eventually(c.t, dir+" is a file", func() error {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		return os.WriteFile(dir, nil, 0o600)
	})
}

// deleteSegments writes, and deletes the archived changes until a node notices.
func (c *cluster) deleteSegments() {
	leader := c.Leader()
	eventually(c.t, "a node finds a gap", func() error {
		leader.MustDo("INCR", "counter")
		segments, err := filepath.Glob(filepath.Join(c.dir, "backups", "archive", "*.log-*Z"))
		proc.Must(c.t, err)
		for _, path := range segments {
			proc.Must(c.t, os.RemoveAll(path))
		}
		return c.prometheus.hasData(c.expand(`raftkv_archive_gaps_total{raftkv_cluster="$cluster"} > 0`))
	})
}

// breakSnapshots leaves node3 without free inodes, which also counts as a full disk.
func (c *cluster) breakSnapshots() {
	n := c.Nodes[2]
	var fs syscall.Statfs_t
	proc.Must(c.t, syscall.Statfs(n.Dir, &fs))
	proc.Must(c.t, syscall.Mount("", n.Dir, "", syscall.MS_REMOUNT, fmt.Sprint("nr_inodes=", fs.Files-fs.Ffree)))
	c.Leader().MustDo("SET", "k", "v")
	c.WaitCaughtUp(n)
	if _, err := n.Do("RAFT.SNAPSHOT"); err == nil {
		c.t.Fatal("RAFT.SNAPSHOT succeeded without inodes")
	}
}

func (c *cluster) restartWithoutMetrics() {
	n := c.Nodes[2]
	n.Term()
	n.Env = nil
	n.Start().WaitReady(proc.Timeout)
}

func (c *cluster) stallFile() string { return filepath.Join(c.dir, "stall") }

func (c *cluster) stallDisk() {
	proc.Must(c.t, os.WriteFile(c.stallFile(), nil, 0o600))
	c.Leader().MustDo("SET", "k", "v")
}

// diverge writes concurrently, so that node3 drops the tail of a batch, until an audit notices.
func (c *cluster) diverge() {
	leader := c.Leader()
	eventually(c.t, "an audit finds a difference", func() error {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() { leader.Client().Incr(c.t.Context(), "counter") })
		}
		wg.Wait()
		reply, err := leader.Do("RAFT.AUDIT")
		if audit, _ := reply.(map[any]any); audit["verdict"] != "differs" {
			return fmt.Errorf("RAFT.AUDIT: %v, %v", reply, err)
		}
		return nil
	})
}

// awaitMinorityReport waits until Prometheus has the findings that the rules must ignore.
func (c *cluster) awaitMinorityReport() {
	c.prometheus.await(c.t, c.expand(`count_over_time(raftkv_cluster_finding{raftkv_cluster="$cluster", code="no-quorum"}[$__rate_interval]) > 1`))
}
