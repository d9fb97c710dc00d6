package help

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

func newIndex(t *testing.T, book docs.Book) *Index {
	t.Helper()
	subcommand := func(name string, flags any) Subcommand {
		return Subcommand{name, flags, func() string { return "Usage: raftkv " + name + "\n" }}
	}
	x, err := New(book, []Subcommand{subcommand("restore", new(config.Restore)), subcommand("config", new(config.Config))})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestAnswers(t *testing.T) {
	page := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	x := newIndex(t, docs.Book{FS: fstest.MapFS{
		"install.md":         page("# Install\n\nGet it. Run it.\n\n## Docker: in place of Redis\n\nOne.\n\n## Docker: minimal\n\nTwo.\n"),
		"modes.md":           page("# Modes\n\nThree.\n\n## Sentinel\n\nAsk any node.\n\n## Other\n\nNo restart.\n"),
		"commands.md":        page("# Commands\n\nAll.\n\n## Differences from Redis\n\n### Some\n\n- `JSON.*`,\n  `CONFIG *`: See\n  [modes](modes.md).\n"),
		"failover.md":        page("# Failover\n\nQuick.\n"),
		"operating.md":       page("# Operating\n\nDaily work.\n\n## Restart\n\nOne at a time.\n\n## Check\n\nSee the slow log.\n"),
		"troubleshooting.md": page("# Troubleshooting\n\nHelp.\n\n### maxmemory\n\nDelete keys.\n"),
	}})
	// Each answer starts with the first text, and has the others.
	for query, want := range map[string][]string{
		"":      {"Usage: raftkv help", "\n  install         Get it.\n"},
		"modes": {"# Modes\n"},
		"Faces": {"# Modes\n"},

		"HSET":             {"HSET key field value [field value ...]\n\nSets fields", "  > HSET user:1 ", "\n  (integer) 2\n", "as in Redis"},
		"hset":             {"HSET key "},
		"config  set":      {"CONFIG SET parameter", "Differences from Redis:\n  - See `raftkv help modes`.\n"},
		"config|set":       {"CONFIG SET parameter"},
		"json.get":         {"JSON.GET key", "`raftkv help modes`"},
		"RAFT.JOIN":        {"RAFT.JOIN node-id", "> RAFT.JOIN node4", "needs another node", "Redis has no such command"},
		"TIME":             {"TIME\n", "(some values vary)", `1) "1767225600"`},
		"HMSET":            {"HMSET ", "deprecated"},
		"CLIENT":           {"CLIENT\n", "\n  SETNAME "},
		"CLUSTER":          {"CLUSTER\n", "RaftKV refuses ADDSLOTS, "},
		"cluster meet":     {"CLUSTER MEET ip", "RaftKV refuses this command: use RAFT.JOIN."},
		"SENTINEL MONITOR": {"RaftKV lacks SENTINEL MONITOR. "},
		"vadd":             {"RaftKV lacks VADD, because it has no vector sets."},

		"failover": {"# Failover\n", "See also:\n  raftkv help FAILOVER "},
		"FAILOVER": {"FAILOVER [TO", "See also:\n  raftkv help failover "},
		"restore":  {"Usage: raftkv restore\n", "raftkv help RESTORE "},
		"RESTORE":  {"RESTORE key ttl", "raftkv restore --help "},
		"sentinel": {"## Sentinel\n", "raftkv help SENTINEL "},
		"info":     {"INFO [section"},
		"READONLY": {"READONLY\n", "\nThe error READONLY\n"},

		"maxmemory":                   {"--maxmemory=0\n", "RAFTKV_MAXMEMORY", "for the whole cluster", "\n### maxmemory\n"},
		"--data-dir=/tmp":             {"--data-dir=DIR\n", "restart the node", "raftkv restore --help "},
		"RAFTKV_JOIN":                 {"--join="},
		"--requirepass-file":          {"--requirepass=PASSWORD\n"},
		"loglevel":                    {"--log-level=info\n", "debug, verbose"},
		"hash-max-ziplist-entries":    {"hash-max-listpack-entries, ", "default       512"},
		"appendfsync":                 {"appendfsync\n", "no effect"},
		"bind":                        {"port, bind, ", "redis.conf"},
		"--until":                     {"raftkv restore --until\n"},
		"UNKNOWN":                     {"The error UNKNOWN\n"},
		"moved":                       {"The error MOVED\n"},
		"raftkv_keys":                 {"raftkv_keys{db}\n", "gauge"},
		"raftkv_write_seconds_bucket": {"raftkv_write_seconds\n", "histogram"},

		"max memory":              {"--maxmemory=0\n"},
		"--max-clients":           {"--maxclients="},
		"log level":               {"--log-level=info\n"},
		"data_dir":                {"--data-dir=DIR\n"},
		"-join":                   {"--join="},
		"cluster down":            {"The error CLUSTERDOWN\n"},
		"cross slot":              {"The error CROSSSLOT\n", "raftkv help --cross-slot "},
		"OOM command not allowed": {"The error OOM\n"},
		"(error) NOAUTH Authentication required.": {"The error NOAUTH\n"},
		"-MOVED 3999 127.0.0.1:6381":              {"The error MOVED\n"},

		"delete all keys":    {"FLUSHALL "},
		"expire keys":        {"EXPIRE key"},
		"expiry":             {"EXPIRE key"},
		"counters":           {"INCR key"},
		"leaderboard":        {"ZADD key"},
		"multiple databases": {"SELECT "},
		"resp3":              {"HELLO "},
		"where is my data":   {"--data-dir=DIR\n"},

		"restart":       {"## Restart\n\nOne at a time.\n\nFrom: raftkv help operating\n", "raftkv help modes ", "the section Other"},
		"modes restart": {"## Other\n"},
		"see slow log":  {"## Check\n"},
		"docker":        {"## Docker: in place of Redis\n\nOne.\n\n## Docker: minimal\n\nTwo.\n\nFrom: raftkv help install\n"},

		"operatnig":   {`no help for "operatnig": did you mean raftkv help operating?`},
		"HGETAL":      {"no help", "raftkv help HGETALL?"},
		"client lsit": {"no help", "raftkv help CLIENT LIST?"},
		"--dta-dir":   {"no help", "raftkv help --data-dir?"},
		"kuberntes":   {"no help", "raftkv help kubernetes?"},
		"qqqqqq":      {`no help for "qqqqqq": raftkv help lists`},
		"--":          {"no help"},
	} {
		got, err := x.Answer(query)
		if err != nil {
			got = err.Error()
		}
		for i, part := range want {
			if at := strings.Index(got, part); at < 0 || i == 0 && at > 0 {
				t.Errorf("help %s: want %q in\n%s", query, part, got)
			}
		}
	}
}

// What a new user types leads to the page about it. Each case names a term that a useful answer cannot avoid, so that
// the pages can be reworded.
func TestWordsOfNewUsers(t *testing.T) {
	x := newIndex(t, docs.Manual)
	for _, tt := range []struct{ query, topic, term string }{
		{"docker", "install", "docker run"},
		{"compose", "install", "image"},
		{"kubernetes", "kubernetes", "helm"},
		{"k8s", "kubernetes", "helm"},
		{"helm", "kubernetes", "helm"},
		{"systemd", "install", "systemctl"},
		{"tls", "security", "raftkv certs"},
		{"ssl", "security", "--tls-cert-file"},
		{"password", "security", "requirepass"},
		{"acl", "security", "ACL SETUSER"},
		{"sentinel", "modes", "mymaster"},
		{"load balancer", "modes", "--forward-addr"},
		{"s3", "backup", "s3://"},
		{"pitr", "backup", "--until"},
		{"slow", "troubleshooting", "raftkv top"},
		{"benchmark", "performance", "Redis"},
		{"redis-benchmark", "faq", "MOVED"},
		{"memory", "configuration", "maxmemory"},
		{"eviction", "configuration", "allkeys-lru"},
		{"flags", "configuration", "--data-dir"},
		{"how do I back up", "backup", "raftkv backup"},
		{"rotate key", "encryption", "raftkv keys"},
		{"readiness", "install", "/readyz"},
		{"ports", "configuration", "--raft-addr"},
		{"quorum", "glossary", "majority"},
		{"lock", "retries", "NX"},
		{"exactly once", "retries", "RAFT.ONCE"},
		{"durability", "guarantees", "majority"},
		{"transactions", "guarantees", "EXEC"},
		{"replication", "changes", "REPLICAOF"},
		{"migration", "import", "raftkv import"},
		{"scaling", "sharding", "raftkv group"},
		{"add node", "operating", "raftkv members"},
		{"prometheus", "metrics", "/metrics"},
		{"grafana", "metrics", "dashboard"},
		{"ui", "console", "browser"},
		{"rest", "http", "curl"},
		{"lua", "scripts", "EVAL"},
		{"json", "documents", "JSON.SET"},
		{"vector", "search", "HNSW"},
		{"python", "clients", "redis"},
		{"java", "clients", "Lettuce"},
		{"rollback", "upgrade", "raftkv upgrade"},
		{"disaster recovery", "regions", "raftkv promote"},
		{"search-index", "troubleshooting", "### search-index"},
		{"no-quorum", "troubleshooting", "### no-quorum"},
		{"lost disk", "troubleshooting", "raftkv members replace"},
		{"node won't start", "troubleshooting", "raftkv config"},
		{"connection refused", "troubleshooting", "--resp-addr"},
		{"out of memory", "troubleshooting", "RaftKVOutOfMemory"},
		{"replace a node", "operating", "raftkv members replace"},
		{"rolling restart", "operating", "--safe-to-stop"},
		{"forgot password", "security", "--aclfile"},
		{"rate limit", "clients", "rate-limiter-flexible"},
		{"rate limiting", "clients", "rate-limiter-flexible"},
		{"session store", "clients", "sessions"},
		{"redis-cli", "clients", "redis-cli"},
		{"connection reset", "clients", "connection"},
		{"one node", "faq", "single node"},
		{"how many nodes do I need", "faq", "majority"},
		{"witness", "faq", "majority"},
		{"is it production ready", "faq", "production"},
		{"modules", "faq", "module"},
		{"who is the leader", "operating", "raftkv status"},
		{"address already in use", "configuration", "--resp-addr"},
		{"change port", "configuration", "--resp-addr"},
		{"config file", "configuration", "--config"},
		{"debug logging", "configuration", "--log-level"},
		{"remote access", "troubleshooting", "--resp-addr"},
		{"no space left on device", "troubleshooting", "### disk-full"},
		{"max key size", "guarantees", "512 MB"},
		{"how fast is it", "performance", "Redis"},
		{"watch for changes", "changes", "feed"},
		{"tls certificate", "security", "raftkv certs"},
		{"slow log", "troubleshooting", "raftkv top"},
		{"redis cluster", "modes", "MOVED"},
		{"key expiry events", "guarantees", "notifications"},
		{"ERR unknown command", "commands", "Differences"},
		{"ERR max number of clients reached", "troubleshooting", "### maxclients"},
		{"tutorial", "install", "raftkv"},
	} {
		got, err := x.Answer(tt.query)
		page, _ := docs.Manual.Page(tt.topic)
		fromPage := strings.HasPrefix(got, page) || strings.Contains(got, "\nFrom: raftkv help "+tt.topic+"\n")
		if err != nil || !fromPage || !strings.Contains(got, tt.term) {
			t.Errorf("help %s (%v): want %q from the page %s in\n%.600s", tt.query, err, tt.term, tt.topic, got)
		}
	}
}
