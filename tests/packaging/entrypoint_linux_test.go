//go:build integration

package packaging

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestDropInAppliesExtraFlags(t *testing.T) {
	t.Parallel()
	s := service{name: "redis", health: []string{"CMD", "redis-cli", "ping"}, volume: newVolume(t), env: []string{"VALKEY_EXTRA_FLAGS=--requirepass secret"}}
	wantIn(t, newProject(t).create(s).awaitHealthy().mustExec("redis-cli", "ping"), "NOAUTH")
}

func TestDropInStopsServerOfScript(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ script, caps string }{
		"newline":      {script: "redis-server --save 60 1\n"},
		"pipes":        {script: "echo save 60 1 | redis-server - | cat"},
		"background":   {script: "redis-server & wait"},
		"trap":         {script: "redis-server & trap 'kill $!; wait; exit 0' TERM; wait"},
		"daemon":       {script: "redis-server --daemonize yes; tail -f /dev/null"},
		"without-kill": {script: "exec redis-server", caps: "-kill"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, h := newProject(t), new(history)
			s := service{name: "redis", redis: realredis.Redis8, health: pingAndGrep, volume: newVolume(t), command: []string{"sh", "-c", tt.script}, caps: tt.caps}
			c := p.create(s).awaitHealthy()
			h.visit(c, "script")
			c.stop()
			s.command = nil
			h.visit(p.createOriginal(s).awaitHealthy(), "back-on-redis")
		})
	}
}

func TestDropInOutlivesScript(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	const script = "redis-server & until redis-cli set k v | grep OK; do sleep 0.1; done; exit 7"
	s := service{name: "redis", redis: realredis.Redis8, health: pingAndGrep, volume: newVolume(t), command: []string{"sh", "-c", script}}
	if got := p.create(s).awaitExit(); got != 7 {
		t.Errorf("exit status: got %d, want 7", got)
	}
	s.command = nil
	wantIn(t, p.createOriginal(s).awaitHealthy().mustExec("redis-cli", "get", "k"), "v\n")
}

func TestDropInWithRootsDirectory(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	with := func(flags string) service {
		return service{name: "redis", health: pingAndGrep, volume: newVolume(t), command: []string{"sh", "-c", "mkdir -m 755 /tmp/root; redis-server " + flags}}
	}
	wantIn(t, p.create(with("--logfile /tmp/root/log")).awaitHealthy().mustExec("cat", "/tmp/root/log"), "no password")
	c := p.create(with("--unixsocket /tmp/root/socket"))
	if got := c.awaitExit(); got != 1 {
		t.Errorf("exit status: got %d, want 1", got)
	}
	wantIn(t, c.printed(), "permission denied", "user 999", "SKIP_DROP_PRIVS=1")
}

func TestDropInHealthWithPassword(t *testing.T) {
	t.Parallel()
	s := service{name: "redis", health: []string{"CMD", "raftkv", "health"}, volume: newVolume(t), command: []string{"--requirepass", "secret"}}
	c := newProject(t).create(s).awaitHealthy()
	_, err := c.exec("raftkv", "health", "--ready")
	if got := fmt.Sprint(err); strings.Count(got, "127.0.0.1:6379") != 1 || !strings.Contains(got, "set REDISCLI_AUTH") {
		t.Errorf("--ready: got %s, want the address once and the variable", got)
	}
	c.mustExec("sh", "-c", "export REDISCLI_AUTH=secret; raftkv health --voter --wait 1m && raftkv status")
}
