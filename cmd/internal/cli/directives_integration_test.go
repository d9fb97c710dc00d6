//go:build integration

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Every setting of the real servers works, is reported as ignored, or is refused with a reason.
func TestEveryRealSettingIsClassified(t *testing.T) {
	t.Parallel()
	for _, ref := range []*realredis.Reference{realredis.Redis6, realredis.Redis8, realredis.Valkey9} {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			redis := dialNode(t, ref.Listen(t).Addr)
			all, err := redis.Do("CONFIG", "GET", "*")
			if err != nil || len(all.Elems) < 300 {
				t.Fatalf("%d settings, %v", len(all.Elems)/2, err)
			}
			p, addr := startConf(t, dirWith(t, map[string]string{"redis.conf": ""}))
			node := dialNode(t, addr)
			for i := 0; i < len(all.Elems); i += 2 {
				name, value := all.Elems[i].Text(), all.Elems[i+1].Text()
				if !slices.Contains(redisconf.Names(), name) || !strings.HasPrefix(node.reply("CONFIG GET "+name), " "+name+" ") {
					t.Errorf("%s is not classified", name)
					continue
				}
				for _, value := range []string{value, "yes", "no", "7", "2000000"} {
					checkClass(p, node, name, value)
				}
			}
		})
	}
}

// checkClass runs CONFIG SET, and checks that the outcome fits the setting's class.
func checkClass(p *child, node respClient, name, value string) {
	d := settings.Find(name)
	if d != nil && (d.Scope == settings.ACL || strings.HasPrefix(name, "maxmemory") || strings.HasPrefix(name, "append")) && value != d.Default {
		return // it would lock the client out, or change what the node stores
	}
	before := node.reply("CONFIG GET " + name)
	_, err := node.Do("CONFIG", "SET", name, value)
	after := node.reply("CONFIG GET " + name)
	switch {
	case err != nil:
		if !regexp.MustCompile(`'`+name+`'\) - \S+ \S`).MatchString(err.Error()) || after != before {
			p.t.Errorf("CONFIG SET %s %q: %v; the value went from%s to%s", name, value, err, before, after)
		}
	case d != nil && d.Scope == settings.Inert && after != before:
		p.waitFor(`has no effect.* setting=` + d.Name + ` because="?\w*`)
	}
}

// Every directive that the stock redis.conf mentions is known, even in a comment.
func TestEveryDocumentedDirectiveIsKnown(t *testing.T) {
	example := regexp.MustCompile(`(?m)^(?:# )?([a-z]+(?:-[a-z0-9]+)+) \S+$`)
	found := example.FindAllStringSubmatch(installedFile(t, "servers/redis-server-8.8.0/etc/redis.conf"), -1)
	if len(found) < 100 {
		t.Fatalf("found only %d directives", len(found))
	}
	for _, m := range found {
		if !slices.Contains(redisconf.Names(), m[1]) {
			t.Errorf("%s is unknown", m[1])
		}
	}
}

// A lone node answers the commands of start-up scripts as a lone Redis does, or gives a reason.
func TestAdministrativeCommands(t *testing.T) {
	t.Parallel()
	redis := dialNode(t, realredis.Redis8.Listen(t).Addr)
	_, addr := startConf(t, dirWith(t, map[string]string{"redis.conf": "enable-debug-command local"}))
	node := dialNode(t, addr)
	for _, command := range []string{
		"REPLICAOF NO ONE", "SLAVEOF no one", "REPLICAOF NO", "FAILOVER ABORT", "CONFIG RESETSTAT", "MEMORY PURGE", "WAIT 0 1", "WAIT 1 1",
		"CLIENT NO-EVICT on", "CLIENT NO-TOUCH on", "CLIENT PAUSE 1 WRITE", "CLIENT UNPAUSE", "CLIENT KILL TYPE normal", "CLIENT KILL TYPE slave",
		"CLIENT KILL TYPE pubsub", "LATENCY RESET", "SLOWLOG RESET", "ACL LOG RESET", "ACL WHOAMI", "SCRIPT FLUSH", "SCRIPT KILL",
		"FUNCTION FLUSH", "FUNCTION KILL", "FLUSHALL", "DBSIZE", "DEBUG SLEEP 0", "DEBUG SET-ACTIVE-EXPIRE 1", "CLUSTER INFO", "CLUSTER RESET",
		"MULTI", "SLAVEOF NO ONE", "CLIENT KILL TYPE normal", "EXEC",
	} {
		if got, want := node.reply(command), redis.reply(command); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	node.expect(
		"ROLE", "master", "WAITAOF 1 0 1", "1 0", "CONFIG REWRITE", "change the file by hand", "REPLICAOF 127.0.0.1 1", "run raftkv import",
		"FAILOVER", "use RAFT.TRANSFER", "MODULE LOAD x.so", "cannot load modules", "COMMANDLOG RESET slow", "use SLOWLOG", "DEBUG LOADAOF", "use DEBUG RELOAD")
	if got := node.reply("MODULE LIST"); !strings.Contains(got, "ReJSON") {
		t.Errorf("MODULE LIST: got %q, want the built-in modules", got)
	}
}

// The files in testdata are written in the styles of common deployments.
func TestDeploymentConfigurationsStart(t *testing.T) {
	t.Parallel()
	for name, checks := range map[string][]string{
		"bitnami":  {"FLUSHALL", "unknown command", "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "cache-node-0.cache-headless.default.svc 6379"},
		"omnibus":  {"KEYS *", "unknown command", "CONFIG GET tls-protocols", "TLSv1.2 TLSv1.3"},
		"operator": {"SLAVEOF NO ONE", "OK", "CONFIG SET slave-priority 100 activedefrag yes", "OK", "ACL USERS", "pinger"},
		"cluster":  {"CLUSTER SLOTS", "cache-0.example 30001"},
		"valkey":   {"INFO server", "availability_zone:zone-a", "CONFIG GET slowlog-max-len", "64"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(filepath.Join("testdata", name+".conf"))
			if err != nil {
				t.Fatal(err)
			}
			secure := freePort(t)
			dir := dirWith(t, map[string]string{"redis.conf": strings.ReplaceAll(string(text), "TLS_PORT", secure)})
			issueCerts(t, dir)
			p, addr := startConf(t, dir)
			p.waitFor(`no effect`)
			dialNode(t, addr).expect(append([]string{"SET k v", "OK"}, checks...)...)
			if strings.Contains(string(text), "TLS_PORT") {
				cli := exec.Command("redis-cli", "-h", "127.0.0.1", "-p", secure, "--tls", "--cacert", "ca.crt", "--cert", "server.crt", "--key", "server.key", "GET", "k")
				cli.Dir = dir
				if out, err := cli.CombinedOutput(); err != nil || string(out) != "v\n" {
					t.Errorf("over TLS: %q, %v", out, err)
				}
				if code, _, msg := inProcess(nil, "status", "--config", withDir(t, dir)); code != exitOK {
					t.Errorf("raftkv status: exit status %d: %s", code, msg)
				}
			}
			p.terminate()
		})
	}
}

func TestEncryptedKeys(t *testing.T) {
	t.Parallel()
	dir := dirWith(t, map[string]string{"pass": "open sesame\n"})
	issueCerts(t, dir)
	port, httpAddr := freePort(t), "127.0.0.1:"+freePort(t)
	writeFile(t, filepath.Join(dir, "redis.conf"), "port 0\ntls-port "+port+"\nhttp-addr "+httpAddr+"\ntls-cert-file server.crt\n"+
		"tls-key-file encrypted.key\ntls-key-file-pass-file pass\ntls-ca-cert-dir cas\n")
	conf := withDir(t, dir)
	for _, tt := range []struct{ how, want string }{
		{"pkcs8 -topk8 -scrypt", "is not supported"}, {"ec -aes128", ""}, {"pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1", ""}, {"pkey -aes256", ""},
	} {
		openssl := exec.Command("openssl", append(strings.Fields(tt.how), "-in", "server.key", "-out", "encrypted.key", "-passout", "file:pass")...)
		openssl.Dir = dir
		if out, err := openssl.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		code, out, msg := inProcess(nil, "config", conf)
		if (code == exitOK) != (tt.want == "") || !strings.Contains(msg, tt.want) || strings.Contains(out, "sesame") {
			t.Errorf("%s: exit status %d: %s%s", tt.how, code, out, msg)
		}
		if _, _, msg := inProcess(nil, "config", conf, "--tls-key-file-pass", "wrong"); tt.want == "" && !strings.Contains(msg, "is not the password") {
			t.Errorf("%s, with a wrong password: %s", tt.how, msg)
		}
	}
	start(t, dir, conf).waitFor(readyLine)
	for _, args := range [][]string{{"health", "--ready", "--wait", "1m"}, {"status"}} {
		if code, _, msg := inProcess(nil, append(args, "--config", conf)...); code != exitOK {
			t.Errorf("raftkv %s: exit status %d: %s", args[0], code, msg)
		}
	}
}

// issueCerts writes server.crt, server.key and ca.crt to dir, and links the CA into dir/cas.
func issueCerts(t *testing.T, dir string) {
	t.Helper()
	if code, _, msg := inProcess(nil, "certs", "--dir", dir, "--node-id", "server"); code != exitOK {
		t.Fatal(msg)
	}
	realredis.Must(t, os.Mkdir(filepath.Join(dir, "cas"), 0o700))
	realredis.Must(t, os.Symlink("../ca.crt", filepath.Join(dir, "cas", "0123abcd.0")))
}

// withDir returns a file that includes dir/redis.conf and makes its relative paths start at dir.
func withDir(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "client.conf")
	writeFile(t, path, fmt.Sprintf("include %q\nbind 127.0.0.1\ndir %q\n", filepath.Join(dir, "redis.conf"), dir))
	return path
}
