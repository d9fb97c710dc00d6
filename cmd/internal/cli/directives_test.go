package cli

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// startConf starts a lone node from dir/redis.conf, and returns it with its address.
func startConf(t *testing.T, dir string, flags ...string) (p *child, addr string) {
	t.Helper()
	port := freePort(t)
	p = start(t, dir, append([]string{"redis-server", "redis.conf", "--bind", "127.0.0.1", "--port", port, "--dir", dir}, flags...)...)
	p.waitFor(readyLine)
	return p, "127.0.0.1:" + port
}

func TestOverriddenSettingsAreReported(t *testing.T) {
	t.Parallel()
	dir := dirWith(t, map[string]string{"redis.conf": "requirepass configured\nmaxmemory-policy allkeys-lru\nnotify-keyspace-events \"\"\n" +
		"hash-max-ziplist-entries 256\nmaxmemory-samples 7\nset-max-intset-entries 9\nactivedefrag yes\nio-threads 4\ntcp-backlog 511\n"})
	p, addr := startConf(t, dir, "--maxmemory", "1gb")
	c := dialNode(t, "redis://:configured@"+addr)
	pollUntil(t, "the configuration is applied", func() bool { return strings.HasSuffix(c.reply("CONFIG GET set-max-intset-entries"), " 9") })
	c.expect("CONFIG SET maxmemory 20mb maxmemory-policy noeviction notify-keyspace-events KA hash-max-listpack-entries 512 "+
		"maxmemory-samples 3 lfu-decay-time 2 requirepass changed", "OK") // 512 is the default
	p.terminate()

	p, addr = startConf(t, dir, "--maxmemory", "1gb")
	p.waitFor(`setting=maxmemory configured=1073741824 cluster=20971520 source="command line" apply="CONFIG SET maxmemory 1073741824"`)
	p.waitFor(`setting=maxmemory-policy configured=allkeys-lru cluster=noeviction source="redis.conf, line 2"`)
	p.waitFor(`setting=notify-keyspace-events`)
	p.waitFor(`setting=requirepass`)
	c = dialNode(t, "redis://:changed@"+addr)
	c.expect("CONFIG GET maxmemory", "20971520", "CONFIG GET hash-max-listpack-entries", "512")
	code, out, msg := inProcess(nil, "status", "--node", "redis://:changed@"+addr)
	status := strings.Join(strings.Fields(out), " ")
	remedies := regexp.MustCompile(`run: CONFIG SET (\S+) (\S+)`).FindAllStringSubmatch(status, -1)
	if code != exitOK || len(remedies) != 6 || strings.Contains(status, "changed") || !strings.Contains(status, "no effect on node1: activedefrag, io-threads.") {
		t.Fatalf("exit status %d, %d remedies, want 6:\n%s%s", code, len(remedies), out, msg)
	}
	for _, m := range remedies {
		if _, err := c.Do("CONFIG", "SET", m[1], strings.NewReplacer(`""`, "", "PASSWORD", "configured").Replace(m[2])); err != nil {
			t.Errorf("%s: %v", m[0], err)
		}
	}
	c.expect("CONFIG GET maxmemory", "1073741824", "CONFIG GET maxmemory-policy", "allkeys-lru", "CONFIG GET hash-max-listpack-entries", "256")
	pollUntil(t, "the findings are gone", func() bool {
		report := c.reply("RAFT.DOCTOR")
		return strings.Contains(report, "setting-ignored") && !strings.Contains(report, "setting-overridden")
	})
}

func TestLaterSettingsTakeEffect(t *testing.T) {
	t.Parallel()
	_, addr := startConf(t, dirWith(t, map[string]string{"redis.conf": "availability-zone eu-1a\nreplica-announce-ip db.example\nreplica-announce-port 31000\n" +
		"commandlog-execution-slower-than 0\nslowlog-entry-max-argc 3\nslowlog-entry-max-string-len 5\n"}))
	dialNode(t, addr).expect(
		"RPUSH abcdefg 1 2 3", "3", "SLOWLOG GET 1", "RPUSH abcde... (2 more bytes) ... (3 more arguments)",
		"INFO server", "availability_zone:eu-1a", "HELLO", "availability_zone eu-1a",
		"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "db.example 31000",
		"REPLICAOF no one", "OK", "SLAVEOF NO ONE", "OK", "REPLICAOF 127.0.0.1 1", "raftkv import", "FAILOVER ABORT", "No failover in progress.")
}

func TestYAMLExtensionInAnyCase(t *testing.T) {
	t.Parallel()
	dir := dirWith(t, map[string]string{"NODE.YAML": "node-id: upper\n", "Node.Yml": "node-id: upper\n"})
	for _, name := range []string{"NODE.YAML", "Node.Yml"} {
		if code, out, msg := inProcess(nil, "config", filepath.Join(dir, name)); code != exitOK || !strings.Contains(out, "upper") {
			t.Errorf("%s: exit status %d: %s", name, code, msg)
		}
	}
}
