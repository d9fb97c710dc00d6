package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// wantOutput runs a command line in this process, and checks its exit code and a part of its output.
func wantOutput(t *testing.T, line string, wantCode int, want string) {
	t.Helper()
	code, stdout, stderr := inProcess(nil, strings.Fields(line)...)
	if got := strings.Join(strings.Fields(stdout+stderr), " "); code != wantCode || !strings.Contains(got, want) {
		t.Errorf("raftkv %s: got %d, %q, want %d, %q", line, code, got, wantCode, want)
	}
}

func TestMistakesGetAdvice(t *testing.T) {
	dir := dirWith(t, map[string]string{"identity.json": "{}"})
	for line, want := range map[string]string{
		"stauts":                     "did you mean raftkv status?",
		"start":                      "raftkv --node-id ID runs a node",
		"get key":                    "send Redis commands with redis-cli",
		"--prot 1":                   `unknown flag --prot, did you mean "--port"?`,
		"--nodeid a":                 `did you mean "--node-id"?`,
		"-p 1":                       `unknown flag -p, did you mean "--port"?`,
		"-x":                         "unknown flag -x (see",
		"--node host:1 status":       "must come before its flags: raftkv status",
		"--nosuchflag backup":        "unknown flag --nosuchflag",
		"--port 1 --join host:1":     "a name that no other member has",
		"status -h host":             "name the node with --node",
		"status -p 1":                "name the node with --node",
		"status host:1":              "name the node with --node",
		"backup file -a secret":      "-a: set the password in REDISCLI_AUTH (see",
		"status --node":              "--node: the value is missing",
		"members --wait 5":           "write a number and its unit",
		"members lst":                "the action must be one of",
		"keygen":                     "the file is missing",
		"check " + dir:               "write --data-dir " + dir,
		"import redis.invalid:12345": "write redis://redis.invalid:12345",
	} {
		wantOutput(t, line, exitUsage, want)
	}
	wantOutput(t, "-v", exitOK, "commit")
	wantOutput(t, "backup "+dir+"/none/b.rdb", exitError, "the directory "+dir+"/none does not exist")

	closed := "127.0.0.1:" + freePort(t)
	wantOutput(t, "health --http-addr "+closed, exitError, "connection refused; if the node has another HTTP port")
	if _, _, got := inProcess([]string{"RAFTKV_RESP_ADDR=" + closed}, "status"); !strings.Contains(got, "pass --node") {
		t.Errorf("status without a node: %s", got)
	}
}

func TestPermissionErrorsNameTheUser(t *testing.T) {
	denied := config.Usagef("--config x: %v", syscall.EACCES)
	if got, want := nameUser(denied), "runs as user "+userName(os.Geteuid()); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, err := range []error{explainDroppedRoot(denied), fs.ErrNotExist} {
		if got := nameUser(err); got != "" {
			t.Errorf("%v: got %q, want nothing", err, got)
		}
	}
}

// A node that starts like redis-server has no Raft port, and no fixed HTTP port.
func TestAdministerReplacedRedis(t *testing.T) {
	t.Parallel()
	port, dir := freePort(t), t.TempDir()
	key, backup, conf := filepath.Join(dir, "key"), filepath.Join(dir, "backup"), filepath.Join(dir, "redis.conf")
	wantOutput(t, "keygen "+key, exitOK, "Wrote key")
	text := fmt.Sprintf("bind 127.0.0.1\nport %s\nrequirepass secret\nencryption-key-file %s\n", port, key)
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	start(t, dir, "redis.conf").waitFor(readyLine)
	c := dialNode(t, "redis://:secret@127.0.0.1:"+port)
	pollUntil(t, "the node leads", func() bool { _, err := c.Do("SET", "k", "v"); return err == nil })
	c.expect("DEL k", "1")

	wantOutput(t, "health --voter --wait 1m --config "+conf, exitOK, "ready")
	if stats := c.reply("INFO commandstats"); strings.Contains(stats, "raft.doctor") || !strings.Contains(stats, "raft.status") {
		t.Errorf("health --voter leaves a diagnosis for the next status to reuse:\n%s", stats)
	}
	wantOutput(t, "health --config "+conf, exitOK, "ok")
	wantOutput(t, "members --config "+conf, exitOK, "node1 leader yes none 127.0.0.1:"+port)
	wantOutput(t, "members add node2 127.0.0.1:1 --wait 10s --config "+conf, exitError, "raftkv: node1 has no Raft port")
	if report := c.reply("RAFT.DOCTOR JSON"); !strings.Contains(report, "Restart node1 with --raft-addr") {
		t.Errorf("the report does not say how to add nodes:\n%s", report)
	}
	wantOutput(t, "backup "+backup+" --config "+conf, exitOK, "encrypted with key")
	wantOutput(t, "restore "+backup+" --dry-run --node "+port+" --config "+conf, exitOK, "Nothing was changed")
	wantOutput(t, "import "+backup+" --dry-run --config "+conf, exitOK, "Nothing was changed")
}
