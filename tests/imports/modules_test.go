//go:build integration

package imports

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestLargeDocumentSurvivesABackup(t *testing.T) {
	t.Parallel()
	var members []string
	for i := range 30_000 {
		members = append(members, fmt.Sprintf(`"m%d":{"text":"é\n%d","list":[%d,0.5,null,true]}`, i, i, i))
	}
	text := `{` + strings.Join(members, ",") + `,"long":"` + strings.Repeat("x", 1<<20) + `"}`
	source, file := node(t), filepath.Join(t.TempDir(), "dump.rdb")
	source.MustDo("JSON.SET", "k", "$", text)
	source.MustDo("EXPIRE", "k", 1000)
	runProgram(t, "backup", file, "--node", source.RESP)

	fresh, running := proc.NewNode(t, "fresh"), node(t)
	runProgram(t, "restore", "--node-id", fresh.ID, "--data-dir", fresh.Dir, file)
	runProgram(t, "restore", "--node", running.RESP, file)
	for name, n := range map[string]*proc.Node{"new": fresh.Start().WaitReady(timeout), "running": running} {
		got, ttl := n.MustDo("JSON.GET", "k").(string), n.MustDo("TTL", "k").(int64)
		if got != text || ttl <= 0 {
			t.Errorf("the %s cluster has %d bytes with the TTL %d, want the %d of the source", name, len(got), ttl, len(text))
		}
	}
}

func TestAOFWithModuleCommands(t *testing.T) {
	t.Parallel()
	file := writeAOF(t, "SELECT 0", "FT._CREATEIFNX i ON JSON SCHEMA $.n AS n NUMERIC", `JSON.SET j $ {"n":1,"list":[]}`,
		"MULTI", "JSON.NUMINCRBY j $.n 2", `JSON.ARRAPPEND j $.list "x"`, "EXEC", `JSON.MERGE j $ {"m":true}`,
		"BF.RESERVE b 0.001 100", "BF.MADD b x y", "BF.ADD implicit x", "CF.ADD c x")
	check := func(t *testing.T, addr string) {
		c := client(t, addr, 0)
		for line, want := range map[string]string{
			"JSON.GET j": `{"n":3,"list":["x"],"m":true}`, "BF.MEXISTS b x y z": "[1 1 0]", "BF.EXISTS implicit x": "1",
			"CF.COUNT c x": "1", "FT.SEARCH i @n:[3␣3] NOCONTENT": "[1 j]",
		} {
			if got := fmt.Sprint(do(t, c, line)); got != want {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
		}
	}
	t.Run("import", func(t *testing.T) {
		n := node(t)
		start(t, n, file).wantExit(0, "Loaded")
		check(t, n.RESP)
	})
	t.Run("takeover", func(t *testing.T) {
		s := newService(t, "--appendonly", "yes")
		data, err := os.ReadFile(file)
		proc.Must(t, err)
		proc.Must(t, os.WriteFile(filepath.Join(s.dir, "appendonly.aof"), data, 0o600))
		check(t, s.raftkv().addr)
		s.stop()
		check(t, s.raftkv().addr)
	})
}

// The cluster has no keys, so only the indexes need to be flushed.
func TestFlushOfAnImportDropsIndexes(t *testing.T) {
	t.Parallel()
	s, single, file := startTwoGroups(t), node(t), writeAOF(t, "FT.CREATE new SCHEMA t TAG", "HSET a t x")
	for name, n := range map[string]*proc.Node{"several groups": s.g2, "one group": single} {
		n.MustDo("FT.CREATE", "old", "SCHEMA", "t", "TAG")
		start(t, n, "--flush", file).wantExit(0, "Loaded")
		if got := fmt.Sprint(n.MustDo("FT._LIST")); got != "[new]" {
			t.Errorf("%s: got the indexes %s, want only new", name, got)
		}
	}
}
