package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

func TestAdminUsage(t *testing.T) {
	for args, want := range map[string]string{
		"status --interval 1s":              "--interval needs --watch",
		"status -w --interval 1ms":          "at least 250ms",
		"top --interval 0s":                 "at least 250ms",
		"members promote":                   "must be one of",
		"members add n4":                    "add takes ID RAFT-ADDR",
		"members add n4 host":               "not a Raft address",
		"members add n/4 host:1":            "cannot name a node",
		"members replace n1 n2":             "ID, or ID NEW-ID RAFT-ADDR",
		"members remove":                    "remove takes one ID",
		"members transfer --force":          "--force applies only to remove",
		"group add g2":                      "add takes NAME RAFT-ADDR",
		"group add g2 host":                 "not an address",
		"group remove G2":                   "invalid group name",
		"group move 5 4 g2":                 "not a range of slots",
		"group move 0 16384 g2":             "not a range of slots",
		"group cancel --force":              "--force applies only",
		"group remove g2 --json":            "--json applies only to list",
		"completion csh":                    "must be one of",
		"health --node a:1 --http-addr a:2": "cannot be combined",
	} {
		if code, _, stderr := inProcess(nil, strings.Fields(args)...); code != exitUsage || !strings.Contains(stderr, want) {
			t.Errorf("raftkv %s: exit %d: %s, want %q", args, code, stderr, want)
		}
	}
}

func TestNodeAddress(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"node.yaml":   "resp-addr: 0.0.0.0:7000\nrequirepass-file: secret\njoin-token-file: missing\n",
		"locked.yaml": "requirepass-file: missing\n",
		"secret":      "from-file\n",
		"redis.conf":  "bind 10.0.0.1\nport 7001\nrequirepass old\nuser default on >new ~* +@all\n",
		"socket.conf": "port 0\nunixsocket /run/kv.sock\n",
	} {
		if err := os.WriteFile(filepath.Clean(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const container = "RAFTKV_RESP_ADDR=[::]:7002 RAFTKV_REQUIREPASS=own"
	for _, tt := range []struct {
		node, file, environ string
		want, wantLocal     string // address and password; wantLocal defaults to want
	}{
		{want: "127.0.0.1:6379 "},
		{file: "node.yaml", want: "127.0.0.1:7000 from-file"},
		{file: "node.yaml", node: "kv2:1", want: "kv2:1 from-file"},
		{file: "node.yaml", node: "redis://:url@kv2:1", environ: "REDISCLI_AUTH=env", want: "kv2:1 url"},
		{file: "locked.yaml", environ: "REDISCLI_AUTH=env", want: "127.0.0.1:6379 env"},
		{file: "redis.conf", want: "10.0.0.1:7001 new"},
		{file: "socket.conf", want: "/run/kv.sock "},
		{environ: container, want: "127.0.0.1:6379 ", wantLocal: "[::1]:7002 own"},
		{environ: "RAFTKV_CONFIG=node.yaml", want: "127.0.0.1:6379 ", wantLocal: "127.0.0.1:7000 from-file"},
		{environ: container, node: "other:1", want: "other:1 "},
	} {
		if tt.wantLocal == "" {
			tt.wantLocal = tt.want
		}
		r, env := config.Remote{Node: tt.node, ConfigFile: tt.file}, environment{environ: strings.Fields(tt.environ)}
		a, err := nodeAddress(r, env)
		local, localErr := localNodeAddress(r, env)
		if got := fmt.Sprint(a.Host, " ", a.Password, "|", local.Host, " ", local.Password); got != tt.want+"|"+tt.wantLocal || err != nil || localErr != nil {
			t.Errorf("%+v: got %q, %v, %v", tt, got, err, localErr)
		}
	}
}
