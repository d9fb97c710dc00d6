//go:build integration

package imports

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestRollBackSurvivesRestart(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, count, lag, byHand string }{
		{"defaults", "0", "10", "PING"},
		{"own settings", "2", "0", "PING"},
		{"unblocked only in memory", "0", "10", "CONFIG SET min-replicas-to-write 0"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newService(t)
			conf, url := filepath.Join(s.dir, "redis.conf"), "redis://"+s.addr
			proc.Must(t, os.WriteFile(conf, []byte("min-replicas-to-write "+tt.count+"\nmin-replicas-max-lag "+tt.lag+"\n"), 0o600))
			s.flags = append([]string{conf}, s.flags...)
			s.redis(realredis.Redis74).do("SET k v")
			n := node(t)
			start(t, n, "--scan", "--cut-over", url).wantExit(0, "refuses writes permanently")
			n.KillProcess()
			s.stop()
			wantError(t, s.redis(realredis.Redis74).Client, "SET k w", "NOREPLICAS")

			s.do(tt.byHand)
			start(t, nil, "--roll-back", url).wantExit(0, "Rolled back")
			s.do("SET k w")
			s.stop()
			s.redis(realredis.Redis74).do("SET k x")
			s.want("CONFIG GET min-replicas-to-write", "[min-replicas-to-write "+tt.count+"]")
			s.want("CONFIG GET min-replicas-max-lag", "[min-replicas-max-lag "+tt.lag+"]")
		})
	}
}

func TestRollBackReportsThatItCannotSave(t *testing.T) {
	t.Parallel()
	s := newService(t)
	conf := filepath.Join(s.dir, "redis.conf")
	proc.Must(t, os.WriteFile(conf, []byte("min-replicas-to-write 9999\nuser default on nopass ~* +@all -config|rewrite\n"), 0o600))
	s.flags = append([]string{conf}, s.flags...)
	s.redis(realredis.Redis74)
	start(t, nil, "--roll-back", "redis://"+s.addr).wantExit(1, "accepts writes again", "before it restarts")
	s.do("SET k v")
}

// A source that is quiet during the pass may still have a writer.
func TestCutOverWithoutFenceClaimsNothing(t *testing.T) {
	t.Parallel()
	source := realredis.Redis74.Listen(t, "--rename-command", "CONFIG", "hidden1", "--rename-command", "PSYNC", "hidden2")
	do(t, client(t, source.Addr, 0), "RPUSH jobs 1 2 3")
	n, url := node(t), "redis://"+source.Addr
	start(t, n, "--cut-over", url).wantExit(1, "cannot block writes on the source", "--writers-stopped", "Nothing was imported")
	for flag, result := range map[string]string{"--writers-stopped": "not fully checked", "--allow-loss": "may be missing data"} {
		run := start(t, n, "--flush", "--cut-over", flag, url).wantExit(0, result, "The source still accepts writes")
		if out := run.output(); strings.Contains(out, "has all data") || strings.Contains(out, "were blocked") {
			t.Errorf("%s: the result promises too much", flag)
		}
		wantSameKeys(t, n, source.Addr)
	}
}
