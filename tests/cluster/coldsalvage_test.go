//go:build integration

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func runRecover(t *testing.T, n *proc.Node, flags ...string) (output string, err error) {
	cmd := exec.Command(proc.Build(t), append([]string{"recover", "--yes", "--data-dir", n.Dir}, flags...)...)
	cmd.Env = proc.Environ()
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// dropLostKeys recovers n, and returns the output and the lines of the list.
func dropLostKeys(t *testing.T, n *proc.Node, flags ...string) (output string, lost []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "lost")
	output, err := runRecover(t, n, append(flags, "--drop-lost-keys", path)...)
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	text, err := os.ReadFile(path)
	proc.Must(t, err)
	return output, strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// checkExcept checks that n has exactly the keys that are not listed as lost.
func (keys coldKeys) checkExcept(t *testing.T, n *proc.Node, lost []string) {
	t.Helper()
	for key := range int(keys) {
		want := coldValue(key)
		if slices.Contains(lost, fmt.Sprintf(`db 0 "key:%d" damaged`, key)) {
			want = ""
		}
		if got := n.Client().Get(t.Context(), fmt.Sprint("key:", key)); got.Val() != want {
			t.Errorf("key %d has %d bytes instead of %d: %v", key, len(got.Val()), len(want), got.Err())
		}
	}
}

func TestRecoverSavesTheKeysBesideDamagedOnes(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(40)
	for name, tt := range map[string]struct {
		damage    func(t *testing.T, file string)
		wantLost  int
		encrypted bool
	}{
		"a wrong byte, with encryption": {flipByte, 1, true},
		"a truncated file":              {func(t *testing.T, file string) { proc.Must(t, os.Truncate(file, 50_000)) }, 28, false},
		"a missing file":                {func(t *testing.T, file string) { proc.Must(t, os.Remove(file)) }, 40, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var keyFlags, nodeFlags []string
			if tt.encrypted {
				keyFlags = []string{"--encryption-key-file", filepath.Join(t.TempDir(), "key")}
				runCLI(t, proc.Build(t), "keygen", keyFlags[1])
				nodeFlags = append([]string{"--log-store", "segments"}, keyFlags...) // the bolt log cannot be encrypted
			}
			n := proc.NewNode(t, "node1", nodeFlags...).Start(everythingCold...).WaitReady(proc.Timeout)
			keys.write(t, n)
			file := keys.snapshot(t, n)[0]
			n.MustDo("SET", "logged", "after the snapshot")
			n.Term()
			tt.damage(t, file)

			n.Start(withoutTiering...).ExpectExit() // so that it reads all values
			if err := n.Wait(proc.Timeout); err == nil || !strings.Contains(n.LogTail(3), "raftkv recover --data-dir "+n.Dir+" --drop-lost-keys") {
				t.Errorf("the node exits with %v and %s", err, n.LogTail(3))
			}
			if output, err := runRecover(t, n, keyFlags...); err == nil || !strings.Contains(output, "--drop-lost-keys") {
				t.Errorf("without the option: got %v and %s", err, output)
			}
			output, lost := dropLostKeys(t, n, keyFlags...)
			if len(lost) != tt.wantLost || !strings.Contains(output, lost[0]) {
				t.Errorf("got %q and %s", lost, output)
			}
			if kept, _ := filepath.Glob(filepath.Join(n.Dir, "before-recover-*", "snapshots", "*.cold")); len(kept) == 0 {
				t.Error("the old cold files are gone")
			}
			keys.checkExcept(t, n.Start(everythingCold...).WaitReady(proc.Timeout), lost)
			if got := n.MustDo("GET", "logged"); got != "after the snapshot" {
				t.Errorf("the logged key is %q", got)
			}
		})
	}
}

func TestRecoverFollowsLostKeysThroughTheLog(t *testing.T) {
	t.Parallel()
	const odd = "a\x1b[2J\"\n\xff"
	n := proc.NewNode(t, "node1", everythingCold...).Start().WaitReady(proc.Timeout)
	for _, key := range []string{odd, "appended", "overwritten", "deleted", "source"} {
		n.MustDo("SET", key, coldValue(1))
	}
	for range 60 {
		n.MustDo("RPUSH", "queue", coldValue(2))
	}
	n.MustDo("SET", "small", "1")
	file := coldKeys(6).snapshot(t, n)[0]
	for _, line := range []string{"APPEND appended x", "SET overwritten new", "DEL deleted", "COPY source copy DB 1", "LMOVE queue taken LEFT LEFT", "INCR small"} {
		n.MustDo(words(line)...)
	}
	n.MustDo("EVAL", "return redis.call('SET', 'length', redis.call('STRLEN', 'source'))", 0)
	n.Kill()
	proc.Must(t, os.Remove(file))

	if output, err := runRecover(t, n, "--drop-lost-keys", filepath.Join(t.TempDir(), "lost")); err == nil || !strings.Contains(output, "--accept inexact-replay") {
		t.Fatalf("the script's risk was not accepted: got %v and %s", err, output)
	}
	output, lost := dropLostKeys(t, n, "--accept", "inexact-replay")
	want := []string{
		`db 0 "a\x1b[2J\"\x0a\xff" damaged`, `db 0 "appended" damaged`, `db 0 "length" derived`, `db 0 "queue" damaged`,
		`db 0 "source" damaged`, `db 0 "taken" derived`, `db 1 "copy" derived`,
	}
	if !slices.Equal(lost, want) || strings.Contains(output, "\x1b") {
		t.Errorf("got %q and %q, want %q", lost, output, want)
	}
	n.Start().WaitReady(proc.Timeout)
	if got := fmt.Sprint(n.MustDo("DBSIZE"), n.MustDo("MGET", "overwritten", "small")); got != "2 [new 2]" {
		t.Errorf("got %s", got)
	}
}

// The node exits in the middle of the entry that needs the damaged value.
func TestRecoverAfterAWriteHasMetTheDamage(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(1)
	n := proc.NewNode(t, "node1", everythingCold...).Start().WaitReady(proc.Timeout)
	keys.write(t, n)
	n.MustDo("SET", "small", "1")
	flipByte(t, keys.snapshot(t, n)[0])
	n.ExpectExit()
	if _, err := n.Do("APPEND", "key:0", "x"); err == nil {
		t.Fatal("APPEND succeeds")
	}
	_ = n.Wait(proc.Timeout) // it fails
	if _, lost := dropLostKeys(t, n); !slices.Equal(lost, []string{`db 0 "key:0" damaged`}) {
		t.Errorf("got %q", lost)
	}
	if got := fmt.Sprint(n.Start().WaitReady(proc.Timeout).MustDo("KEYS", "*")); got != "[small]" {
		t.Errorf("got the keys %s", got)
	}
}

func TestRecoverAGroupWithoutItsLostKeys(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1, everythingCold...)
	s.WaitBalanced()
	n, client := s.Groups["g2"].Nodes[0], s.Client()
	const keys = 20
	for key := range keys {
		proc.Must(t, client.Set(t.Context(), fmt.Sprint("key:", key), coldValue(key), 0).Err())
	}
	file := coldKeys(n.MustDo("DBSIZE").(int64)).snapshot(t, n)[0]
	n.Term()
	flipByte(t, file)

	output, lost := dropLostKeys(t, n)
	if len(lost) != 1 || !strings.Contains(output, "RAFT.GROUP ADD g2") {
		t.Fatalf("got %q and %s", lost, output)
	}
	n.Start()
	s.Admin("RAFT.GROUP", "ADD", "g2", n.Raft)
	s.WaitBalanced()
	var missing []string
	for key := range keys {
		if name := fmt.Sprint("key:", key); client.Get(t.Context(), name).Val() != coldValue(key) {
			missing = append(missing, fmt.Sprintf("db 0 %q damaged", name))
		}
	}
	if !slices.Equal(missing, lost) {
		t.Errorf("%q are missing, but %q were listed", missing, lost)
	}
}
