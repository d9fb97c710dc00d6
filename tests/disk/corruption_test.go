//go:build integration

package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// seedEnv sets the seed for random corruption offsets.
const seedEnv = "RAFTKV_CORRUPTION_SEED"

// damage is one way to corrupt a file.
type damage struct {
	name string
	do   func(text []byte) []byte // nil removes the file
}

func damages(rnd *rand.Rand) []damage {
	flip := func(at func(size int) int) func([]byte) []byte {
		return func(text []byte) []byte {
			if len(text) > 0 {
				text[at(used(text))] ^= 1 << rnd.IntN(8)
			}
			return text
		}
	}
	list := []damage{
		{"missing", nil},
		{"emptied", func([]byte) []byte { return []byte{} }},
		{"half", func(text []byte) []byte { return text[:used(text)/2] }},
		{"-1 byte", func(text []byte) []byte { return text[:len(text)-1] }},
		{"zeroes", func(text []byte) []byte { clear(text[:min(4096, len(text))]); return text }},
		{"flip head", flip(func(size int) int { return rnd.IntN(min(64, size)) })},
		{"flip mid", flip(func(size int) int { return size / 2 })},
		{"flip tail", flip(func(size int) int { return size - 1 - rnd.IntN(min(64, size)) })},
	}
	for i := range 4 {
		list = append(list, damage{fmt.Sprint("random ", i+1), flip(rnd.IntN)})
	}
	return list
}

// used returns the length of text without trailing zeros, which bbolt preallocates.
func used(text []byte) int { return len(bytes.TrimRight(text, "\x00")) }

// files lists the files in a data directory that hold state.
func files(t *testing.T, dir string) (list []string) {
	t.Helper()
	list = []string{"identity.json", "peers.json", "vote.db"}
	logs, err := filepath.Glob(dir + "/log*/*") // segment files
	proc.Must(t, err)
	if len(logs) == 0 {
		logs = []string{"log.db"}
	}
	for _, path := range logs {
		list = append(list, strings.TrimPrefix(path, dir+"/"))
	}
	snaps, err := filepath.Glob(dir + "/snapshots/*.snap")
	proc.Must(t, err)
	slices.Sort(snaps)
	for _, path := range snaps {
		list = append(list, "snapshots/"+filepath.Base(path))
	}
	return list
}

// shortName returns a file's label in the result table.
func shortName(file string) string {
	name := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
	switch dir := filepath.Dir(file); {
	case strings.HasPrefix(dir, "snapshots"):
		return "snapshot " + strings.TrimLeft(strings.SplitN(name, "-", 2)[0], "0")
	case dir == "log":
		return "log " + strings.TrimLeft(name, "0")
	}
	return name
}

// corruptCopy copies a data directory and corrupts one file of the copy.
func corruptCopy(t *testing.T, dir, file string, d damage) string {
	t.Helper()
	to := proc.CopyDir(t, dir)
	path := filepath.Join(to, file)
	if d.do == nil {
		proc.Must(t, os.Remove(path))
		return to
	}
	text, err := os.ReadFile(path)
	proc.Must(t, err)
	proc.Must(t, os.WriteFile(path, d.do(bytes.Clone(text)), 0o600))
	return to
}

// Corrupt each file of a data directory in each way and start the node. It must either start with
// all acknowledged writes or exit with one line that names the file and a remedy. Only the nightly
// tier tries every combination.
func TestCorruption(t *testing.T) {
	t.Parallel()
	seed := uint64(proc.EnvInt(t, seedEnv, 1))
	t.Logf("%s=%d", seedEnv, seed)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			corruptAll(t, size, rand.New(rand.NewPCG(seed, uint64(size))))
		})
	}
}

// corruptAll corrupts each file of a cluster's last node. A single-node cluster has no replica to
// repair from.
func corruptAll(t *testing.T, size int, rnd *rand.Rand) {
	nodes, leader := start(t, size)
	victim := nodes[size-1]
	keys := proc.Fill(t, leader.Client(), "a", 200)
	awaitKeys(t, victim, keys)
	victim.MustDo("RAFT.SNAPSHOT")
	older, err := filepath.Glob(victim.Dir + "/snapshots/*.snap")
	proc.Must(t, err)
	olderData, err := os.ReadFile(older[0])
	proc.Must(t, err)
	keys = append(keys, proc.Fill(t, leader.Client(), "b", 200)...)
	awaitKeys(t, victim, keys)
	victim.MustDo("RAFT.SNAPSHOT")
	for i := range 20 { // leave stale pages in the log's tree
		keys = append(keys, proc.Fill(t, leader.Client(), fmt.Sprintf("c%d-", i), 20)...)
	}
	awaitKeys(t, victim, keys)
	victim.Kill()
	good := victim.Dir
	proc.Must(t, os.WriteFile(older[0], olderData, 0o600)) // as after a crash before its deletion
	kinds := damages(rnd)
	if snaps, err := filepath.Glob(good + "/snapshots/*.snap"); err != nil || len(snaps) != 2 {
		t.Fatalf("%d snapshots, %v; want 2", len(snaps), err)
	}
	header := []string{fmt.Sprintf("%-13s", fmt.Sprintf("%d node(s)", size))}
	for _, d := range kinds {
		header = append(header, fmt.Sprintf("%-9s", d.name))
	}
	table := []string{strings.Join(header, " ")}
	stride := tier.Size(4, 1) // each file gets every stride-th kind of damage
	for i, file := range files(t, good) {
		label := shortName(file)
		row := []string{fmt.Sprintf("%-13s", label)}
		for j, d := range kinds {
			if (i+j+size)%stride != 0 {
				row = append(row, fmt.Sprintf("%-9s", "-"))
				continue
			}
			victim.Dir = corruptCopy(t, good, file, d)
			verdict := startDamaged(t, victim, damaged{keys, good, file, label + ", " + d.name})
			row = append(row, fmt.Sprintf("%-9s", verdict))
			proc.Must(t, os.RemoveAll(victim.Dir))
		}
		table = append(table, strings.Join(row, " "))
	}
	fmt.Println(strings.Join(table, "\n"))
	victim.Dir = good
	victim.Start().WaitReady(proc.Timeout)
	proc.WantKeys(t, []*proc.Node{victim}, keys)
}

// start starts a cluster and returns its nodes and its leader.
func start(t *testing.T, size int) ([]*proc.Node, *proc.Node) {
	t.Helper()
	if size == 1 {
		n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
		proc.Eventually(t, proc.Timeout, "the first write, which bootstraps the cluster", func() error {
			_, err := n.Do("SET", "first", "1")
			return err
		})
		return []*proc.Node{n}, n
	}
	c := proc.StartCluster(t, size)
	return c.Nodes, c.Leader()
}

// awaitKeys waits until a node has all keys.
func awaitKeys(t *testing.T, n *proc.Node, keys []string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, n.ID+" has all", func() error {
		if missing := n.Lost(keys); len(missing) > 0 {
			return fmt.Errorf("it lacks %d keys", len(missing))
		}
		return nil
	})
}

// damaged describes a corrupted data directory.
type damaged struct {
	keys             []string // acknowledged before the corruption
	good, file, what string
}

// startDamaged starts the node and returns the result.
func startDamaged(t *testing.T, n *proc.Node, d damaged) string {
	t.Helper()
	if _, err := runCheck(t, n.Dir); err != nil {
		t.Errorf("%s: %v", d.what, err)
	}
	mark := n.LogTail(1 << 20)
	n.Start()
	err := proc.Poll(proc.Timeout, func() error {
		if !n.Running() {
			return nil
		}
		return n.Ready()
	})
	said := strings.TrimSpace(strings.TrimPrefix(n.LogTail(1<<20), mark))
	switch {
	case err != nil:
		t.Errorf("%s: neither refused nor ready: %v\n%s", d.what, err, said)
		n.Kill()
		return "HANGS"
	case n.Running():
		missing := n.Lost(d.keys)
		n.Kill()
		if len(missing) > 0 {
			t.Errorf("%s: it came up without %d of %d keys, first %s", d.what, len(missing), len(d.keys), missing[0])
			return "LOST"
		}
		return "up"
	}
	line := lastLine(said)
	file := filepath.Join(n.Dir, d.file)
	if d.file != "identity.json" && strings.HasPrefix(d.file, "snapshots") && strings.Contains(line, "is missing") {
		file = filepath.Dir(file) // the error can only name the directory
	}
	named := strings.Contains(line, file) || d.file == "identity.json" && strings.Contains(line, "identity.json")
	if n.Wait(proc.Timeout) == nil || !strings.HasPrefix(line, "raftkv: ") || !named || strings.Contains(said, "goroutine ") || strings.Count(said, "raftkv: ") != 1 {
		t.Errorf("%s: it ended without one clear line: %v\n%s", d.what, n.Wait(proc.Timeout), said)
		return "UNCLEAR"
	}
	if !hasRemedy(line) {
		t.Errorf("%s: no remedy in %q", d.what, line)
	}
	return "refused"
}

func hasRemedy(line string) bool {
	for _, words := range []string{"restore", "choose another", "put it back", "use the version", "start a new node", "start this node with a new", "start it with", "was it removed"} {
		if strings.Contains(line, words) {
			return true
		}
	}
	return false
}

// runCheck runs raftkv check, which must exit with status 0 or 1 and modify nothing.
func runCheck(t *testing.T, dir string) (string, error) {
	before := contents(t, dir)
	out, status := raftkv(t, "check", "--data-dir", dir)
	if status != 0 && status != 1 {
		return out, fmt.Errorf("check: status %d, %s", status, out)
	}
	if !slices.Equal(before, contents(t, dir)) {
		return out, errors.New("check changed something")
	}
	return out, nil
}

func contents(t *testing.T, dir string) (list []string) {
	t.Helper()
	proc.Must(t, filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		list = append(list, path, string(text))
		return err
	}))
	return list
}

// A bit flips in a running leader's log, in an entry that a lagging follower needs. The leader must
// exit with a one-line error instead of replicating bad data, and the other two nodes must continue
// with all data.
func TestCorruptionWhileRunning(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	away := c.Follower()
	away.Kill()
	keys := proc.Fill(t, c.Leader().Client(), "spoil-this-key-", 50)
	for _, n := range c.Nodes {
		n.Kill() // drop the entries from the cache
	}
	for _, n := range c.Nodes {
		if n != away {
			n.Start()
		}
	}
	leader := c.Leader()
	path := filepath.Join(leader.Dir, files(t, leader.Dir)[3])
	if strings.HasSuffix(path, "tail") { // segmented log: the first entries are all in one segment
		path = filepath.Join(leader.Dir, "log", fmt.Sprintf("%016d.seg", 1))
	}
	text, err := os.ReadFile(path)
	proc.Must(t, err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	proc.Must(t, err)
	spoilt := 0
	for at := 0; ; at, spoilt = at+1, spoilt+1 {
		next := bytes.Index(text[at:], []byte("spoil-this-key-7"))
		if next < 0 {
			break
		}
		at += next
		_, err := file.WriteAt([]byte{text[at] ^ 1}, int64(at))
		proc.Must(t, err)
	}
	proc.Must(t, file.Close())
	if spoilt == 0 {
		t.Fatal("the entry is not in the file")
	}
	away.Start()
	if err := leader.Wait(proc.Timeout); err == nil || leader.Running() {
		t.Errorf("the leader read a damaged entry and ended with %v", err)
	}
	if line := leader.LogTail(1); !strings.HasPrefix(line, "raftkv: ") || !strings.Contains(line, path) || !hasRemedy(line) {
		t.Errorf("output %q", line)
	}
	awaitKeys(t, away, keys)
	c.Leader().MustDo("SET", "after", "1")
	if got, err := away.ReadOnly().Keys(ctx, "*").Result(); err != nil || len(got) != len(keys)+1 {
		t.Errorf("%d keys, %v; want %d", len(got), err, len(keys)+1)
	}
}
