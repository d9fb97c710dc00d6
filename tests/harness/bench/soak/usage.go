//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// resource is something that a node could leak.
type resource struct {
	name   string
	metric string // empty for the size of the data directory
	unit   float64
	// A level is flat if it grows by at most this share plus this many units.
	share, slack float64
}

var resources = [...]resource{
	{"RSS MB", "process_resident_memory_bytes", 1e6, 0.1, 8},
	{"heap MB", "go_memstats_heap_alloc_bytes", 1e6, 0.1, 8},
	{"goroutines", "go_goroutines", 1, 0, 8},
	{"descriptors", "process_open_fds", 1, 0, 8},
	{"disk MB", "", 1e6, 0.1, 17}, // the log grows in segments of 16 MiB
}

// minJudged is the shortest run in which each quarter covers all kinds of failover and a few
// snapshots.
const minJudged = 15 * time.Minute

// sample is a node's use of each resource at one time.
type sample struct {
	at   time.Duration // since the start
	used [len(resources)]float64
}

// trend describes a resource over a run.
type trend struct {
	early, late float64 // the levels in the second and the last quarter; the first is warm-up
	peak        float64
	known       bool // both quarters have samples
}

// trendOf returns the trend of one resource. A level is the lower quartile of the samples: a leak
// raises the floor, whereas garbage, snapshots, leadership and a busy machine only add peaks.
func trendOf(samples []sample, resource int, took time.Duration) (t trend) {
	var quarters [4][]float64
	for _, s := range samples {
		q := min(3, 4*s.at/took)
		quarters[q] = append(quarters[q], s.used[resource])
		t.peak = max(t.peak, s.used[resource])
	}
	t.early, t.late = bench.Percentile(quarters[1], 0.25), bench.Percentile(quarters[3], 0.25)
	t.known = len(quarters[1]) > 0 && len(quarters[3]) > 0
	return t
}

func (r resource) flat(t trend) bool { return t.known && t.late <= t.early*(1+r.share)+r.slack }

// sampler records the nodes' resource usage.
type sampler struct {
	cluster *peers.Raft

	mu      sync.Mutex
	samples [][]sample // by node; guarded by mu

	cpuByPID map[int]time.Duration // written only by run
}

func newSampler(cluster *peers.Raft) *sampler {
	return &sampler{cluster: cluster, samples: make([][]sample, cluster.Size()), cpuByPID: map[int]time.Duration{}}
}

// run samples all nodes in every interval until ctx is done. It skips a node that is down.
func (s *sampler) run(ctx context.Context, interval time.Duration) {
	for started := time.Now(); ctx.Err() == nil; time.Sleep(interval) {
		for node := range s.cluster.Size() {
			if used, err := s.read(ctx, node); err == nil {
				s.mu.Lock()
				s.samples[node] = append(s.samples[node], sample{time.Since(started), used})
				s.mu.Unlock()
			}
		}
		for _, pid := range append(s.cluster.PIDs(), os.Getpid()) {
			if u, err := peers.UsageOf([]int{pid}); err == nil {
				s.cpuByPID[pid] = u.CPU
			}
		}
	}
}

func (s *sampler) read(ctx context.Context, node int) (used [len(resources)]float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	metrics, err := s.cluster.Metrics(ctx, node)
	if err != nil {
		return used, err
	}
	disk, err := s.cluster.DiskUse(node)
	metrics[""] = float64(disk)
	for i, r := range resources {
		value, ok := metrics[r.metric]
		if !ok {
			return used, fmt.Errorf("no metric %s", r.metric)
		}
		used[i] = value / r.unit
	}
	return used, err
}

// cpu returns the CPU time of the nodes and of this process. run must have returned.
func (s *sampler) cpu() (sum time.Duration) {
	for _, used := range s.cpuByPID {
		sum += used
	}
	return sum
}

// latest formats a node's last sample.
func (s *sampler) latest(node int) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var words []string
	if all := s.samples[node]; len(all) > 0 {
		for i, r := range resources {
			words = append(words, fmt.Sprintf("%s %.0f", r.name, all[len(all)-1].used[i]))
		}
	}
	return strings.Join(words, ", ")
}

// report prints the trends, and returns an error for each that is not flat.
func (s *sampler) report(w io.Writer, took time.Duration) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprint(w, "\nLower quartile in the second quarter → in the last quarter (peak):\n\n| |")
	for _, r := range resources {
		fmt.Fprintf(w, " %s |", r.name)
	}
	fmt.Fprintf(w, "\n|---|%s\n", strings.Repeat("--:|", len(resources)))
	for node, samples := range s.samples {
		name := s.cluster.NodeName(node)
		fmt.Fprintf(w, "| %s |", name)
		for i, r := range resources {
			t := trendOf(samples, i, took)
			fmt.Fprintf(w, " %.0f → %.0f (%.0f) |", t.early, t.late, t.peak)
			if took >= minJudged && !r.flat(t) {
				err = errors.Join(err, fmt.Errorf("%s of %s is not flat: from %.0f to %.0f in %d samples", r.name, name, t.early, t.late, len(samples)))
			}
		}
		fmt.Fprintln(w)
	}
	fmt.Fprintln(w)
	return err
}
