//go:build integration

package scripts

import (
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/internal/script"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var module = flag.String("module", "", "NAME=PATH: also run the scripts marked @module NAME, with that shared library")

// realRedis is a redis-server on a Unix socket.
type realRedis struct {
	noFaults
	socket string
}

func (r *realRedis) open() (client, error) { return r.Dial("") }

func (r *realRedis) Dial(string) (*script.Conn, error) { return script.Dial("unix", r.socket) }

func (r *realRedis) Orderly() bool { return true }

// startRedis starts the Redis from which the corpus is recorded.
func startRedis(t *testing.T, ref *realredis.Reference, flags ...string) *realRedis {
	t.Helper()
	return &realRedis{socket: ref.Run(t, flags...).Socket}
}

// startRedisCluster starts a Redis in cluster mode, with a single node.
func startRedisCluster(t *testing.T) *realRedis {
	t.Helper()
	port := ports.Free(t)
	port = port[strings.LastIndexByte(port, ':')+1:]
	bus := ports.Free(t)
	bus = bus[strings.LastIndexByte(bus, ':')+1:]
	r := startRedis(t, realredis.Followed, "--bind", "127.0.0.1", "--port", port, "--cluster-enabled", "yes", "--cluster-port", bus)
	c, err := r.open()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if v, err := c.Do(2, []string{"CLUSTER", "ADDSLOTSRANGE", "0", "16383"}); err != nil || v.Err() != nil {
		t.Fatal(resp.FormatCLI(v), err)
	}
	proc.Eventually(t, proc.Timeout, "the real cluster is up", func() error {
		v, err := c.Do(2, []string{"CLUSTER", "INFO"})
		if err == nil && !strings.Contains(v.Text(), "cluster_state:ok") {
			err = errors.New(v.Text())
		}
		return err
	})
	return r
}

// The scripts must match the replies of a real Redis. -rewrite records the replies.
func TestRedis(t *testing.T) {
	t.Parallel()
	alone, former, cluster := startRedis(t, realredis.Followed), startRedis(t, realredis.Former), startRedisCluster(t)
	redis74, redis8, valkey9 := startRedis(t, realredis.Redis74), startRedis(t, realredis.Redis8), startRedis(t, realredis.Valkey9)
	moduleName, modulePath, _ := strings.Cut(*module, "=")
	for _, s := range corpus(t) {
		needed, _, _ := strings.Cut(s.Marks["module"], " ")
		if s.Has("differs") || needed != "" && needed != moduleName {
			continue // not recorded, or from a module that the project does not install
		}
		t.Run(s.Path, func(t *testing.T) {
			r := alone
			switch since := s.Marks["since"]; {
			case needed == spec.JSONModule:
				r = startRedis(t, realredis.Valkey9, "--loadmodule", modulePath)
			case needed != "":
				r = startRedis(t, realredis.Redis8, "--loadmodule", modulePath)
			case strings.HasPrefix(since, "7.4"):
				r = redis74
			case strings.HasPrefix(since, "8."):
				r = redis8
			case strings.HasPrefix(since, "valkey-"):
				r = valkey9
			case s.Has("since"):
				t.Fatalf("no server for @since %q", since)
			case s.Has("cluster"):
				r = cluster
			case s.Has("former"):
				r = former
			}
			run(t, r, s)
			if *rewrite && !t.Failed() {
				if err := os.WriteFile(s.Path, s.Format(), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
