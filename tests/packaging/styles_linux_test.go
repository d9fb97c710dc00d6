//go:build integration

package packaging

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// styledService runs on another image than the official one. That image is represented by the real server, with the
// flags and the user that the image gives it.
type styledService struct {
	service
	flags   string
	owner   int               // the server's UID in that image
	files   map[string]string // mounted read-only; one per directory
	wantUID string
	wantLog string
}

var ping = []string{"CMD", "redis-cli", "ping"}

var styledServices = []styledService{
	{
		service: service{
			name: "bitnami", redis: realredis.Redis74, password: "secret", mountAt: "/bitnami/redis/data",
			env: []string{"REDIS_PASSWORD=secret", "REDIS_REPLICATION_MODE=master", "REDIS_DISABLE_COMMANDS=FLUSHDB,FLUSHALL"},
		},
		flags: "--dir /bitnami/redis/data --appendonly yes --save '' --requirepass secret", owner: 1001,
		wantUID: "1001", wantLog: "following Bitnami's image, because /bitnami/redis/data holds data",
	},
	{
		service: service{
			name: "bitnami-valkey", redis: realredis.Valkey9, password: "secret", mountAt: "/bitnami/valkey/data", caps: "-kill",
			env:     []string{"VALKEY_PASSWORD_FILE=/run/secrets/password", "VALKEY_EXTRA_FLAGS=--dbfilename app.rdb"},
			command: []string{"/opt/bitnami/scripts/valkey/run.sh", "--appendonly", "no"},
		},
		files: map[string]string{"/run/secrets/password": "secret\n"},
		flags: "--dir /bitnami/valkey/data --dbfilename app.rdb --requirepass secret", owner: 1001,
		wantUID: "1001", wantLog: "following Bitnami's image",
	},
	{
		service: service{name: "stack", redis: realredis.Redis74, password: "secret", env: []string{"REDIS_ARGS=--requirepass secret --appendonly yes", "REDISEARCH_ARGS=MAXSEARCHRESULTS -1"}},
		flags:   "--requirepass secret --appendonly yes",
		wantUID: "999", wantLog: "following Redis Stack's image, because REDIS_ARGS is set",
	},
	{
		service: service{name: "harbor", redis: realredis.Redis72, mountAt: "/var/lib/redis", caps: "-all,+chown,+setgid,+setuid"},
		flags:   "--dir /var/lib/redis --save 900 1", owner: 999,
		wantUID: "999", wantLog: "following Harbor's image",
	},
	{
		service: service{name: "sameersbn", redis: realredis.Redis6, password: "secret", mountAt: "/var/lib/redis", env: []string{"REDIS_PASSWORD=secret"}},
		flags:   "--dir /var/lib/redis --save 900 1 --requirepass secret", owner: 999,
		wantUID: "999", wantLog: "requiring the password in REDIS_PASSWORD",
	},
	{
		service: service{name: "shared-env-file", redis: realredis.Redis8, env: []string{"REDIS_PASSWORD=unused"}},
		owner:   999,
		wantUID: "999", wantLog: "following the official image: REDIS_PASSWORD is ignored, because /data holds data",
	},
}

// original returns the service as its own image runs it.
func (s styledService) original() service {
	o := service{name: s.name, redis: s.redis, health: ping, password: s.password, volume: s.volume, mountAt: s.mountAt}
	o.command = []string{"sh", "-c", "exec redis-server " + s.flags}
	o.user = map[int]string{999: "999:999", 1001: "1001:0"}[s.owner]
	return o
}

// mountFiles returns the value of service.mounted for files, which maps paths to contents.
func mountFiles(t *testing.T, files map[string]string) map[string]string {
	mounted := map[string]string{}
	for name, text := range files {
		dir := newVolume(t)
		proc.Must(t, os.WriteFile(filepath.Join(dir, filepath.Base(name)), []byte(text), 0o644))
		mounted[filepath.Dir(name)] = dir
	}
	return mounted
}

// wantAnonymous checks the reply to a PING from another container, without a password.
func (c *instance) wantAnonymous(want string) {
	c.t.Helper()
	wantIn(c.t, output(c.t, inNetworkOf(c.project.pid, "redis-cli", "-h", c.ip, "PING")), want)
}

func TestDropInReplacesOtherImages(t *testing.T) {
	t.Parallel()
	for _, s := range styledServices {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			p, h := newProject(t), new(history)
			s.volume, s.health, s.mounted = newVolume(t), ping, mountFiles(t, s.files)
			proc.Must(t, cmp.Or(os.Chown(s.volume, s.owner, 0), os.Chmod(s.volume, 0o700)))
			c := p.createOriginal(s.original()).awaitHealthy()
			h.visit(c, "original")
			c.stop()

			c = p.create(s.service).awaitHealthy()
			h.visit(c, "swapped")
			if s.password != "" {
				c.wantAnonymous("NOAUTH")
			}
			c.await(s.wantLog)
			if got := strings.Fields(c.serverStatus("Uid"))[0]; got != s.wantUID {
				t.Errorf("UID: got %s, want %s", got, s.wantUID)
			}
			_ = c.end(syscall.SIGKILL)

			c = p.create(s.service).awaitHealthy()
			h.visit(c, "recreated")
			c.stop()

			h.visit(p.createOriginal(s.original()).awaitHealthy(), "back-on-the-original")
		})
	}
}

// Without a volume at Bitnami's path the data goes to /data, where it must not count for the official image.
func TestDropInKeepsBitnamiPassword(t *testing.T) {
	t.Parallel()
	p, h := newProject(t), new(history)
	s := service{name: "redis", health: ping, volume: newVolume(t), env: []string{"REDIS_PASSWORD=secret"}, password: "secret"}
	for _, stage := range []string{"first", "second"} {
		c := p.create(s).awaitHealthy()
		h.visit(c, stage)
		c.wantAnonymous("NOAUTH")
		c.stop()
	}
}

func TestDropInRunsOtherEntryPoints(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]service{
		"bitnami":            {command: strings.Fields("/entrypoint.sh /run.sh"), env: []string{"ALLOW_EMPTY_PASSWORD=yes"}, mountAt: "/bitnami"},
		"stack":              {command: []string{"/entrypoint.sh"}, env: []string{"REDIS_ARGS=--requirepass secret"}},
		"redis-stack-server": {command: strings.Fields("redis-stack-server --requirepass secret")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.name, s.health, s.volume, s.password = "redis", ping, newVolume(t), "secret"
			if name == "bitnami" {
				s.mounted = mountFiles(t, map[string]string{"/opt/bitnami/redis/mounted-etc/overrides.conf": "requirepass secret\n"})
			}
			c := newProject(t).create(s).awaitHealthy()
			new(history).visit(c, "started")
			c.wantAnonymous("NOAUTH")
			c.stop()
		})
	}
}

func TestDropInRefusesOtherImages(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]service{
		"REDIS_REPLICATION_MODE":    {env: []string{"REDIS_PASSWORD=secret", "REDIS_REPLICATION_MODE=slave"}},
		"REDIS_ARGS: replicaof":     {env: []string{"REDIS_ARGS=--replicaof master 6379"}},
		"/var/lib/redis holds data": {command: strings.Fields("redis-server --save 60 1")},
	} {
		s.name, s.volume = "redis", newVolume(t)
		if s.command != nil {
			s.mountAt = "/var/lib/redis"
			proc.Must(t, os.WriteFile(filepath.Join(s.volume, "dump.rdb"), []byte("REDIS"), 0o644))
		}
		c := newProject(t).create(s)
		if got := c.awaitExit(); got != 2 {
			t.Errorf("%s: got exit status %d, want 2", want, got)
		}
		wantIn(t, c.printed(), want)
	}
}
