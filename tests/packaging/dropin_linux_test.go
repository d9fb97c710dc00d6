//go:build integration

package packaging

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var pingAndGrep = []string{"CMD-SHELL", "redis-cli ping | grep PONG"}

// services follows the ways in which popular applications run Redis.
var services = []service{
	{name: "mastodon", redis: realredis.Redis74, health: []string{"CMD", "redis-cli", "ping"}},
	{name: "immich", redis: realredis.Valkey9, health: []string{"CMD-SHELL", "redis-cli ping || exit 1"}},
	{name: "paperless", redis: realredis.Redis8, user: "1000:1000", health: []string{"CMD", "redis-cli", "--raw", "incr", "ping"}},
	{name: "authentik", redis: realredis.Redis8, command: strings.Fields("--save 60 1 --loglevel warning"), health: pingAndGrep},
	{
		name: "gitlab", redis: realredis.Redis72, password: "secret",
		command: strings.Fields("redis-server --loglevel warning --appendonly yes --requirepass secret"),
		health:  []string{"CMD-SHELL", "redis-cli -h localhost -p 6379 -a secret --no-auth-warning ping | grep -q '^PONG$'"},
	},
	{
		name: "sentry", redis: realredis.Redis6, health: pingAndGrep,
		command: []string{"redis-server", "/usr/local/etc/redis/redis.conf"}, conf: "maxmemory 0\nmaxmemory-policy volatile-lru\nsave 60 1\n",
	},
	{
		name: "netbox", redis: realredis.Valkey9, env: []string{"REDIS_PASSWORD=secret"}, password: "secret",
		command: []string{"sh", "-c", "valkey-server --appendonly yes --requirepass $REDIS_PASSWORD"},
		health:  []string{"CMD-SHELL", `[ $(valkey-cli --pass "${REDIS_PASSWORD}" ping) = 'PONG' ]`},
	},
	{
		name: "conf-only", redis: realredis.Redis8, env: []string{"REDISCLI_AUTH=secret"}, password: "secret",
		command: []string{"/usr/local/etc/redis/redis.conf"},
		conf:    "dir /data\ndbfilename app.rdb\nappendonly yes\nappenddirname journal\nrequirepass secret\n",
		health:  []string{"CMD", "bash", "-c", `[[ "$(redis-cli ping)" == PONG ]]`},
	},
}

// swappedTwice names the services that return to RaftKV after Redis has written. They have each kind of file, user and command.
var swappedTwice = []string{"paperless", "netbox", "conf-only"}

// history is an application that writes at each stage and expects all of its earlier writes.
type history struct{ stages []string }

// visit checks the earlier writes in c, and adds those of a new stage.
func (h *history) visit(c *instance, stage string) {
	c.t.Helper()
	proc.Eventually(c.t, proc.Timeout, "the data is loaded", func() error { // redis-cli ping also exits with 0 on LOADING
		if out, err := c.application("PING\n").CombinedOutput(); string(out) != "PONG\n" {
			return fmt.Errorf("got %q, %v", out, err)
		}
		return nil
	})
	h.stages = append(h.stages, stage)
	commands := fmt.Sprintf("RPUSH jobs %s\nXADD events 0-%d stage %[1]s\nSELECT 3\nSET session:%[1]s %[1]s EX 86400\n", stage, len(h.stages))
	want := fmt.Sprintf("%d\n0-%[1]d\nOK\nOK\n", len(h.stages))
	for _, earlier := range h.stages {
		commands += fmt.Sprintf("GET session:%s\nEVAL \"return redis.call('TTL', KEYS[1]) > 0\" 1 session:%[1]s\n", earlier)
		want += earlier + "\n1\n"
	}
	commands += "SELECT 0\nXLEN events\nLRANGE jobs 0 -1\n"
	want += fmt.Sprintf("OK\n%d\n%s\n", len(h.stages), strings.Join(h.stages, "\n"))
	if got := output(c.t, c.application(commands)); got != want {
		c.t.Fatalf("at the stage %s: got %q, want %q", stage, got, want)
	}
}

func TestDropInReplacesRedis(t *testing.T) {
	t.Parallel()
	for _, s := range services {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			p, h, uid := newProject(t), new(history), "999"
			if s.volume = newVolume(t); s.user != "" {
				uid = "1000"
				proc.Must(t, os.Chown(s.volume, 1000, 1000))
			}
			c := p.createOriginal(s).awaitHealthy()
			h.visit(c, "redis")
			c.stop()

			c = p.create(s).awaitHealthy()
			h.visit(c, "swapped")
			if got, want := c.serverStatus("Uid")+" "+c.serverStatus("CapPrm"), strings.Repeat(uid+" ", 4)+"0000000000000000"; got != want {
				t.Errorf("UIDs and capabilities: got %s, want %s", got, want)
			}
			if got := c.exposed(); !slices.Equal(got, []string{"6379"}) {
				t.Errorf("exposed ports: got %v, want only 6379", got)
			}
			if warning := "no password is configured"; s.password == "" {
				c.await(warning)
			} else if strings.Contains(c.printed(), warning) {
				t.Errorf("got a warning about the password %q", s.password)
			}
			_ = c.end(syscall.SIGKILL)

			c = p.create(s).awaitHealthy()
			h.visit(c, "recreated")
			c.stop()

			c = p.createOriginal(s).awaitHealthy()
			h.visit(c, "back-on-redis")
			c.stop()
			if !slices.Contains(swappedTwice, s.name) {
				return
			}

			c = p.create(s)
			status := c.awaitExit()
			choice := regexp.MustCompile(`--keep-data (redis:[0-9a-f]+)`).FindStringSubmatch(c.printed())
			if status != 1 || choice == nil {
				t.Fatalf("after Redis has written: got exit status %d, want 1 and a choice", status)
			}
			s.env = append(slices.Clip(s.env), "RAFTKV_KEEP_DATA="+choice[1])
			c = p.create(s).awaitHealthy()
			h.visit(c, "swapped-again")
			c.stop()

			h.visit(p.create(s).awaitHealthy(), "recreated-again")
		})
	}
}

// The steps are those of the README and install.md.
func TestDropInGrowsToThree(t *testing.T) {
	t.Parallel()
	p, h := newProject(t), new(history)
	first := service{name: "redis", redis: realredis.Redis8, health: pingAndGrep, volume: newVolume(t), command: []string{"--appendonly", "yes"}}
	c := p.createOriginal(first).awaitHealthy()
	h.visit(c, "redis")
	c.stop()
	member := func(i int) service {
		s := first
		if s.name = []string{"redis", "redis2", "redis3"}[i]; i > 0 {
			s.volume = newVolume(t)
		}
		s.env = []string{
			"RAFTKV_JOIN=redis:8000,redis2:8000,redis3:8000", "RAFTKV_RAFT_ADDR=0.0.0.0:8000", "RAFTKV_INSECURE_RAFT=yes",
			fmt.Sprintf("RAFTKV_NODE_ID=node%d", i+1), "RAFTKV_RAFT_ADVERTISE=" + s.name + ":8000",
			"RAFTKV_NETWORK=wan", // a stall must not move the leader
		}
		return s
	}
	if c = p.create(member(0)); c.awaitExit() != 1 { // three new nodes would start empty
		t.Fatal("a node joins although it has not loaded Redis's data")
	}
	wantIn(t, c.printed(), "without --join")
	c = p.create(first).awaitHealthy()
	h.visit(c, "alone")
	wantIn(t, c.mustExec("raftkv", "health"), "ok")
	c.stop()

	all := []*instance{p.create(member(0)), p.create(member(1)), p.create(member(2))}
	for _, c := range all {
		c.awaitHealthy().mustExec("raftkv", "health", "--voter", "--wait", "1m")
		h.visit(c, "three-"+c.name)
		if got := c.exposed(); !slices.Equal(got, []string{"6379", "8000"}) {
			t.Errorf("exposed ports of %s: got %v, want 6379 and 8000", c.name, got)
		}
	}
	wantIn(t, all[1].mustExec("raftkv", "members"), "node1", "node2", "node3")
	_ = all[0].end(syscall.SIGKILL)
	all[1].mustExec("raftkv", "health", "--ready", "--wait", "1m")
	h.visit(all[1], "without-the-first")
	c = p.create(all[0].service).awaitHealthy()
	c.mustExec("raftkv", "health", "--voter", "--wait", "1m")
	h.visit(c, "three-again")
	for _, c := range []*instance{c, all[1]} { // with and without a quorum
		c.stop()
		if !regexp.MustCompile(`(?m)^.*(WARN| # ).*first remove the other nodes`).MatchString(c.printed()) {
			t.Errorf("%s stops without a warning about its peers", c.name)
		}
	}
}

func TestDropInHonorsBind(t *testing.T) {
	t.Parallel()
	s := service{name: "redis", health: pingAndGrep, volume: newVolume(t), command: strings.Fields("redis-server --bind 127.0.0.1 --protected-mode no")}
	if got := newProject(t).create(s).awaitHealthy().exposed(); len(got) > 0 {
		t.Errorf("exposed ports: got %v, want none", got)
	}
}

func TestDropInHTTPOnLoopbackNeedsThePassword(t *testing.T) {
	t.Parallel()
	s := service{name: "redis", health: pingAndGrep, volume: newVolume(t), env: []string{"REDISCLI_AUTH=secret"}, command: []string{"--requirepass", "secret"}}
	c := newProject(t).create(s).awaitHealthy()
	c.mustExec("redis-cli", "set", "k", "v")
	listeners := output(t, inNetworkOf(c.cmd.Process.Pid, "ss", "-Hltn"))
	local := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindAllString(listeners, -1)
	if len(local) != 1 {
		t.Fatalf("got these listeners, want one on loopback:\n%s", listeners)
	}
	for login, want := range map[string]string{"default:wrong": "401", "default:secret": `"value":"v"`} {
		wantIn(t, output(t, inNetworkOf(c.cmd.Process.Pid, "curl", "-s", "-w", "%{http_code}", "-u", login, local[0]+"/key/k")), want)
	}
}

// The volume may be a directory of the host with other files in it.
func TestDropInTakesOnlyItsFiles(t *testing.T) {
	t.Parallel()
	s := service{name: "redis", health: pingAndGrep, volume: newVolume(t)}
	proc.Must(t, os.WriteFile(filepath.Join(s.volume, "notes"), nil, 0o600))
	proc.Must(t, os.Symlink("notes", filepath.Join(s.volume, "dump.rdb.link")))
	c := newProject(t).create(s).awaitHealthy()
	got := c.mustExec("sh", "-c", "redis-cli set k v && redis-cli save && stat -c '%n %U' . dump.rdb notes")
	if want := "OK\nOK\n. redis\ndump.rdb redis\nnotes root\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// With cap_drop: [ALL], the official image stays root too.
func TestDropInWithoutCapabilities(t *testing.T) {
	t.Parallel()
	c := newProject(t).create(service{name: "redis", health: pingAndGrep, volume: newVolume(t), caps: "-all"}).awaitHealthy()
	new(history).visit(c, "root")
	c.await("running as root")
}

func TestDropInSBOM(t *testing.T) {
	t.Parallel()
	unpackDropIn(t)
	text, err := os.ReadFile(dropIn.sbom)
	proc.Must(t, err)
	type component struct {
		Name       string
		Components []component
	}
	var sbom component
	proc.Must(t, json.Unmarshal(text, &sbom))
	wantIn(t, fmt.Sprint(sbom), "{github.com/hashicorp/raft []}", "{bash-static [{glibc []}]}", "{busybox-static [{glibc []}]}")
}
