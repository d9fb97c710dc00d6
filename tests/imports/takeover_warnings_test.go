//go:build integration

package imports

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestTakeoverWarnsOfCompressedLists(t *testing.T) {
	t.Parallel()
	s := newService(t, "--list-compress-depth", "1")
	s.redis(realredis.Redis74).do("RPUSH jobs a b", "SAVE")
	s.stop()
	s.raftkv().want("LLEN jobs", "2")
	proc.Must(t, s.Logged("list-compress-depth has no effect, so the data may take more memory"))
}

// Docker mounts an empty directory for a file that the host lacks.
func TestDirectoryInPlaceOfRedisConf(t *testing.T) {
	t.Parallel()
	s := newService(t)
	conf := filepath.Join(s.dir, "redis.conf")
	proc.Must(t, os.Mkdir(conf, 0o700))
	s.flags = append([]string{conf}, s.flags...)
	s.redis(realredis.Redis74).do("SET k v")
	s.stop()
	s.flags = append([]string{"redis-server"}, s.flags...)
	s.raftkv().want("GET k", "v")
	s.wantLog("redis.conf is a directory")
}

// An application that loads ever new scripts relied on the restarts of Redis to remove them.
func TestStatusWarnsOfLoadedScripts(t *testing.T) {
	t.Parallel()
	n := node(t)
	c := client(t, n.RESP, 0)
	awaitFinding := func(want bool) {
		proc.Eventually(t, timeout, "the status follows the loaded scripts", func() error {
			if status := fmt.Sprint(do(t, c, "RAFT.DOCTOR")); strings.Contains(status, "loaded-scripts") != want {
				return fmt.Errorf("got %s", status)
			}
			return nil
		})
	}
	for i := range 34 {
		proc.Must(t, c.ScriptLoad(ctx, fmt.Sprint("return ", i, " --", strings.Repeat("x", 1_000_000))).Err())
	}
	awaitFinding(true)
	do(t, c, "SCRIPT FLUSH")
	awaitFinding(false)
}
