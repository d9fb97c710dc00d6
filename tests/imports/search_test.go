//go:build integration

package imports

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func runProgram(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(proc.Build(t), args...)
	cmd.Env = proc.Environ()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("raftkv %q: %v, %s", args, err, out)
	}
	return string(out)
}

func awaitPersistence(t *testing.T, n *proc.Node, fields ...string) {
	t.Helper()
	for _, field := range fields {
		proc.Eventually(t, timeout, field, func() error {
			if info := fmt.Sprint(n.MustDo("INFO", "persistence")); !strings.Contains(info, field) {
				return fmt.Errorf("got %q", info)
			}
			return nil
		})
	}
}

// wantIndexes expects the definitions, aliases, synonyms and documents of TestIndexesTravelWithTheData.
func wantIndexes(t *testing.T, addr string) {
	t.Helper()
	c := client(t, addr, 0)
	for line, want := range map[string]string{
		"FT.SEARCH alias automobile␣@year:[2000␣+inf] NOCONTENT": "[1 car:2]",
		"FT.SEARCH notes @tag:{red} NOCONTENT":                   "[1 note:1]",
	} {
		proc.Eventually(t, timeout, line, func() error {
			if got, err := try(c, line); fmt.Sprint(got) != want {
				return fmt.Errorf("got %v, %v, want %s", got, err, want)
			}
			return nil
		})
	}
}

func TestIndexesTravelWithTheData(t *testing.T) {
	t.Parallel()
	archive, file := t.TempDir(), filepath.Join(t.TempDir(), "dump.rdb")
	source, live := node(t, "--backup-to", archive), node(t)
	old := client(t, source.RESP, 0)
	do(t, old, "FT.CREATE cars PREFIX 1 car: SCHEMA name TEXT", "HSET car:1 name car year 1990", "HSET car:2 name car year 2020")
	awaitPersistence(t, source, "archive_restorable:1")
	start(t, live, "redis://"+source.RESP).awaitOutput("Following")
	do(t, old, "FT.ALTER cars SCHEMA ADD year NUMERIC", "FT.SYNUPDATE cars g car automobile", "FT.ALIASADD alias cars",
		"FT.CREATE notes ON JSON SCHEMA $.tag AS tag TAG", `JSON.SET note:1 $ {"tag":"red"}`)
	wantIndexes(t, live.RESP)
	runProgram(t, "backup", file, "--node", source.RESP)
	do(t, old, "FT.DROPINDEX cars DD")
	awaitSameKeys(t, live, source.RESP)
	awaitPersistence(t, source, "archive_lag_ms:0")
	list := runProgram(t, "restore", archive, "--list")
	drop := regexp.MustCompile(`\n(\d+) +\S+ +FT.DROPINDEX "cars" DD\n`).FindStringSubmatch(list)
	if drop == nil {
		t.Fatalf("the archive does not list the drop: %s", list)
	}

	for name, args := range map[string][]string{"backup": {file}, "archive": {archive, "--until", drop[1]}} {
		t.Run(name+" to a new cluster", func(t *testing.T) {
			n := proc.NewNode(t, "fresh")
			runProgram(t, append([]string{"restore", "--node-id", n.ID, "--data-dir", n.Dir}, args...)...)
			wantIndexes(t, n.Start().WaitReady(timeout).RESP)
		})
		t.Run(name+" to a running cluster", func(t *testing.T) {
			n := node(t)
			runProgram(t, append([]string{"restore", "--node", n.RESP}, args...)...)
			wantIndexes(t, n.RESP)
		})
	}
	t.Run("takeover", func(t *testing.T) {
		s := newService(t)
		data, err := os.ReadFile(file)
		proc.Must(t, err)
		proc.Must(t, os.WriteFile(filepath.Join(s.dir, "dump.rdb"), data, 0o600))
		wantIndexes(t, s.raftkv().addr)
		s.stop()
		wantIndexes(t, s.raftkv().addr)
	})
}

func TestRestoreObservesItsFlagsForIndexes(t *testing.T) {
	t.Parallel()
	n, file := node(t), filepath.Join(t.TempDir(), "dump.rdb")
	c := client(t, n.RESP, 0)
	restore := func(args ...string) string {
		return runProgram(t, append([]string{"restore", file, "--node", n.RESP}, args...)...)
	}
	want := func(line, want string) {
		t.Helper()
		if got, err := try(c, line); fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v, want %s", line, got, err, want)
		}
	}
	do(t, c, "FT.CREATE v1 PREFIX 1 old: SCHEMA t TEXT", "FT.SYNUPDATE v1 g car auto", "FT.ALIASADD live v1", "FT.ALIASADD spare v1",
		"HSET old:1 t car", "HSET new:1 t car")
	runProgram(t, "backup", file, "--node", n.RESP)

	do(t, c, "FT.CREATE v2 PREFIX 1 new: SCHEMA t TEXT", "FT.ALIASUPDATE live v2", "FT.DROPINDEX v1 DD")
	if out := restore("--prefix", "old:"); !strings.Contains(out, `leaves out the search index "v1"`) {
		t.Errorf("--prefix does not mention the index: %s", out)
	}
	restore("--keep-existing")
	want("FT.SEARCH live car NOCONTENT", "[1 new:1]")
	want("FT.SEARCH spare auto NOCONTENT", "[1 old:1]")

	do(t, c, "FT.DROPINDEX v1", "FT.CREATE v1 PREFIX 1 new: SCHEMA t TEXT")
	restore("--keep-existing")
	want("FT.SEARCH v1 auto NOCONTENT", "[0]")

	restore("--flush", "--db", "0")
	want("FT.SEARCH live auto NOCONTENT", "[1 old:1]")
}
