//go:build integration

package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/repo"
)

// installedFile returns the text of a file that make deps has put under .build.
func installedFile(t *testing.T, name string) string {
	t.Helper()
	root, err := repo.Root()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, ".build", name))
	if err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	return string(text)
}

func TestStockConfigurationsStart(t *testing.T) {
	debian := installedFile(t, "debian-redis/etc/redis/redis.conf")
	directive := regexp.MustCompile(`(?m)^[a-z][a-z-]* `)
	for name, text := range map[string]string{
		"Debian":     debian,
		"CRLF":       strings.ReplaceAll(debian, "\n", "\r\n"),
		"BOM":        "\ufeff" + debian,
		"upper case": directive.ReplaceAllStringFunc(debian, strings.ToUpper),
		"tabs":       directive.ReplaceAllStringFunc(debian, func(name string) string { return "\t" + strings.TrimSpace(name) + "\t\t" }),
		"Redis 6.2":  installedFile(t, "servers/redis-server-6.2.6/etc/redis.conf"),
		"Redis 8.8":  installedFile(t, "servers/redis-server-8.8.0/etc/redis.conf"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, port := dirWith(t, map[string]string{"redis.conf": text}), freePort(t)
			// The first two flags are those of Debian's systemd unit. The others keep the node within dir.
			p := start(t, dir, "redis-server", "redis.conf", "--supervised", "systemd", "--daemonize", "no",
				"--port", port, "--dir", dir, "--logfile", "", "--pidfile", "redis.pid")
			p.waitFor(readyLine)
			p.waitFor(`have no effect.* tcp-backlog`)
			dialNode(t, "127.0.0.1:"+port).expect("SET k v", "OK", "GET k", "v", "CONFIG GET bind", "127.0.0.1 -::1", "CONFIG GET appendfsync", "everysec")
			p.terminate()
		})
	}
}

// Every setting of the real servers is known, and its default value is accepted.
func TestRealServersDefaultsAreAccepted(t *testing.T) {
	for _, ref := range []*realredis.Reference{realredis.Redis6, realredis.Redis8, realredis.Valkey9} {
		reply, err := ref.Run(t).Client(t).Do([][]byte{[]byte("CONFIG"), []byte("GET"), []byte("*")})
		realredis.Must(t, err)
		pairs, _ := realredis.Elements(reply)
		text := func(bulk []byte) string {
			_, value, _ := bytes.Cut(bytes.TrimSuffix(bulk, []byte("\r\n")), []byte("\r\n"))
			return string(value)
		}
		args := []string{"config"}
		for i := 0; i < len(pairs); i += 2 {
			name, value := text(pairs[i]), text(pairs[i+1])
			if !slices.Contains(redisconf.Names(), name) {
				t.Errorf("%s: %s is unknown", ref.Name, name)
			} else if value != "" {
				args = append(args, "--"+name, value)
			}
		}
		if code, _, msg := inProcess(nil, args...); code != exitOK || len(args) < 200 {
			t.Errorf("%s: exit status %d with %d arguments: %s", ref.Name, code, len(args), msg)
		}
	}
}

func TestPlainAndTLSPorts(t *testing.T) {
	t.Parallel()
	dir, plain, secure := t.TempDir(), freePort(t), freePort(t)
	if code, _, msg := inProcess(nil, "certs", "--dir", dir, "--node-id", "server"); code != exitOK {
		t.Fatal(msg)
	}
	p := start(t, dir, "--bind", "127.0.0.1", "--port", plain, "--tls-port", secure,
		"--tls-cert-file", "server.crt", "--tls-key-file", "server.key", "--tls-auth-clients", "no")
	p.waitFor(readyLine)
	dialNode(t, "127.0.0.1:"+plain).expect("SET k v", "OK", "CONFIG GET tls-port", secure, "CONFIG SET port "+plain, "OK")
	cli := exec.Command("redis-cli", "-h", "127.0.0.1", "-p", secure, "--tls", "--cacert", filepath.Join(dir, "ca.crt"), "GET", "k")
	if out, err := cli.CombinedOutput(); err != nil || string(out) != "v\n" {
		t.Errorf("over TLS: %q, %v", out, err)
	}
}
