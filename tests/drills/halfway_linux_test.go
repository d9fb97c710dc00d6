//go:build integration

package drills

import (
	"crypto/rand"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// files returns the contents of the files below dir, except the record of crashes, which every replay updates.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	proc.Must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "crashes" {
			return err
		}
		text, err := os.ReadFile(path)
		all[strings.TrimPrefix(path, dir)] = string(text)
		return err
	}))
	return all
}

// runOutOfSpace runs a command with too few free bytes in dir, and then with enough.
func runOutOfSpace(t *testing.T, command, dir string, free int64) {
	t.Helper()
	before := files(t, dir)
	filler := fill(t, dir, free)
	wantOutput(t, command, 1, "no space")
	proc.Must(t, os.Remove(filler))
	if after := files(t, dir); !maps.Equal(before, after) {
		t.Fatalf("raftkv %s failed, but changed files: %v before, %v after", command, slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
	}
	wantOutput(t, command, 0)
}

func TestCertsRunOutOfSpace(t *testing.T) {
	t.Parallel()
	n, oneFile := proc.NewNode(t, "node1"), int64(os.Getpagesize())
	proc.SmallDisk(t, n, volume)
	for _, flags := range []string{"--node-id a,b", "--rotate-ca", "--renew"} {
		runOutOfSpace(t, "certs --dir "+n.Dir+" "+flags, n.Dir, oneFile)
	}
	runOutOfSpace(t, "certs --retire-ca --dir "+n.Dir, n.Dir, 0)
}

// startWithData starts two voters on small volumes, and writes 1 MiB that does not compress.
func startWithData(t *testing.T) *drill.Drill {
	nodes := drill.NewNodes(t, []string{"--log-store=segments"})[:2]
	for _, n := range nodes {
		proc.SmallDisk(t, n, volume)
	}
	d, value := drill.Start(t, "", nodes), make([]byte, 1<<20)
	rand.Read(value)
	d.Observer.MustDo("SET", "k", value)
	return d
}

func TestOfflineToolsRunOutOfSpace(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"migrate --log-store bolt", "recover --yes"} {
		t.Run(command, func(t *testing.T) {
			d := startWithData(t)
			for _, n := range d.Nodes {
				n.Kill()
			}
			dir := d.Observer.Dir
			runOutOfSpace(t, command+" --data-dir "+dir, dir, 512<<10)
			wantOutput(t, "check --data-dir "+dir, 0)
		})
	}
}

func TestFullVoterRefusesWork(t *testing.T) {
	t.Parallel()
	d := startWithData(t)
	full := d.Follower()
	d.WaitCaughtUp(full)
	fill(t, full.Dir, 0)
	wantStatus(t, []string{"status", "--node", full.RESP}, unavailable, "^UNAVAILABLE", "No quorum has disk space")
	wantOutput(t, "members transfer --node "+full.RESP, 1, full.ID+" has a full or stalled disk")
	if reply, err := full.Do("RAFT.SNAPSHOT"); err == nil {
		t.Errorf("RAFT.SNAPSHOT: %v", reply)
	}
	awaitReport(t, full, "a finding", func(r *report) bool {
		return slices.ContainsFunc(r.Findings, func(f diagnosis.Finding) bool { return f.Code == diagnosis.Snapshots })
	})
}

func TestUnfinishedJoinIsNamed(t *testing.T) {
	t.Parallel()
	leader, joiner := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout), proc.NewNode(t, "node2")
	wantOutput(t, "members add --learner node2 "+joiner.Start().Raft+" --node "+leader.RESP, 0)
	joiner.Kill()
	wantOutput(t, "members add --wait 1s node2 "+joiner.Raft+" --node "+leader.RESP, 1, "node2 is a member already.*members remove node2")
}

func TestAnotherGroupIsFull(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1)
	other, status := s.Groups["g2"].Leader(), []string{"status", "--node", s.Home.Leader().RESP}
	other.MustDo("SETRANGE", "a", 3<<20, "x") // slot 15495
	s.Admin("CONFIG", "SET", "maxmemory", "2mb")
	wantStatus(t, status, degraded, "^DEGRADED", "Group g2 is out of memory")
	other.MustDo("DEL", "a")
	wantStatus(t, status, 0, "^HEALTHY")

	other.Kill()
	other.Start("--disk-reserve", "1000000gb")
	wantStatus(t, status, unavailable, "^UNAVAILABLE: group g2", "No quorum of group g2 has disk space")
}
