package cli

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/server/settings"
)

// The tests in this file take every declaration of package settings through each place where its
// scope says that it appears.

// A sample is a value for a setting, and what CONFIG GET then reports.
type sample struct{ given, reported string }

const (
	samplePassword = "secret"
	sampleLogin    = ":" + samplePassword + "@"
)

// samplesIn returns a value for each setting, other than its default where there is one. It creates
// the files that the values name.
func samplesIn(t *testing.T, dir string) map[*settings.Setting]sample {
	t.Helper()
	in := func(name string) string { return filepath.Join(dir, name) }
	if code, _, text := inProcess(nil, "certs", "--dir", dir, "--node-id", "n"); code != exitOK {
		t.Fatal(text)
	}
	writeFile(t, in("users.acl"), "user app on nopass +get\n")
	group, err := user.LookupGroupId(strconv.Itoa(os.Getgid()))
	if err != nil {
		t.Fatal(err)
	}
	// These values do not follow from the setting's type.
	given := map[string]string{
		"tls-cert-file": in("n.crt"), "tls-key-file": in("n.key"), "tls-ca-cert-file": in("ca.crt"), "aclfile": in("users.acl"),
		"unixsocket": in("s"), "unixsocketperm": "700", "unixsocketgroup": group.Name, "logfile": in("log"), "pidfile": in("pid"),
		"tls-ca-cert-dir": dir, "tls-key-file-pass": "unused", "tls-ciphers": "HIGH", "tls-protocols": "TLSv1.3", "cluster-announce-hostname": "db.example",
		"requirepass": samplePassword, "databases": "50", "maxmemory": "64mb", "notify-keyspace-events": "lE", "export-target": "valkey-8",
		"client-output-buffer-limit": "normal 0 0 0 slave 4 5 6 pubsub 7 8 9", "min-replicas-to-write": "0", "replicaof": "no one",
	}
	all := make(map[*settings.Setting]sample)
	for _, d := range settings.All() {
		value, ok := given[d.Name]
		if !ok && d.Scope == settings.Translated && d.Kind == settings.Text {
			value = "127.0.0.1" // an announced address
		} else if !ok {
			value = otherValue(d)
		}
		if !ok && value == d.Default && d.Scope != settings.Inert && d.Scope != settings.Constant {
			t.Fatalf("%s needs a sample value", d.Name)
		}
		reported, _ := d.Parse(value)
		if d.Secret {
			reported = "(hidden)"
		} else if d.Scope == settings.Constant {
			reported = d.Default
		}
		all[d] = sample{value, reported}
	}
	return all
}

// otherValue returns a valid value other than the default, or the default if it finds none.
func otherValue(d *settings.Setting) string {
	standard, _ := d.Parse(d.Default)
	n, _ := strconv.ParseInt(standard, 10, 64)
	for _, value := range slices.Concat(d.Choices, strings.Fields(fmt.Sprint(n/2, n+1000, n+1, 0.125, " avg:1h:0d"))) {
		if canonical, err := d.Parse(value); err == nil && canonical != standard {
			return value
		}
	}
	return d.Default
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// configName returns the name of a setting outside CONFIG.
func configName(d *settings.Setting) string {
	if d.Flag != nil {
		return d.FlagName()
	}
	return d.Name
}

func variableName(d *settings.Setting) string {
	return "RAFTKV_" + strings.ToUpper(strings.ReplaceAll(configName(d), "-", "_"))
}

// hasFlag reports whether a setting is a flag, an environment variable and a YAML key.
func hasFlag(d *settings.Setting) bool {
	return d.Flag != nil || d.Scope == settings.Inert || d.Scope == settings.Translated
}

// startWithSocket starts a node that listens on the socket dir/s, and connects to it. login is
// the user information of a URL.
func startWithSocket(t *testing.T, dir, login string, environ, args []string) (*child, respClient) {
	t.Helper()
	environ = append(environ,
		"NOTIFY_SOCKET="+filepath.Join(dir, "notify"), // keeps a supervised node in the foreground
		"RAFTKV_NODE_ID=n", "RAFTKV_RESP_ADDR=127.0.0.1:0", "RAFTKV_HTTP_ADDR=127.0.0.1:0")
	p := startCommand(t, dir, exec.Command("env", slices.Concat(environ, []string{os.Args[0]}, args)...))
	socket := filepath.Join(dir, "s")
	pollUntil(t, "the node listens", func() bool {
		select {
		case <-p.ended:
			text, _ := p.output()
			t.Fatalf("exited (%v):\n%s", p.cmd.ProcessState, text)
		default:
		}
		probe, err := net.Dial("unix", socket)
		return err == nil && probe.Close() == nil
	})
	c := dialNode(t, "unix://"+login+socket)
	pollUntil(t, "the node has a leader", func() bool { return c.reply("EXISTS k") == "0" })
	return p, c
}

// expectSetting checks CONFIG GET under all names of a setting.
func (c respClient) expectSetting(d *settings.Setting, want string) {
	c.t.Helper()
	get := func(name string) string { return strings.TrimPrefix(c.reply("CONFIG GET "+name), " "+name+" ") }
	if d.Scope == settings.Cluster { // a configured or logged value arrives after the start
		pollUntil(c.t, d.Name+" is "+want, func() bool { return get(d.Name) == want })
	}
	for _, name := range d.Names() {
		if got := get(name); got != want {
			c.t.Errorf("CONFIG GET %s: got %q, want %q", name, got, want)
		}
	}
}

func TestEverySettingAtStartup(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"flags", "environment", "YAML", "redis.conf", "directive flags"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			dir := dirWith(t, nil)
			samples := samplesIn(t, dir)
			environ := []string{"RAFTKV_RAFT_ADDR=127.0.0.1:" + freePort(t)}
			var args []string
			var file strings.Builder
			for _, d := range settings.All() {
				switch s := samples[d]; {
				case source == "redis.conf":
					fmt.Fprintf(&file, "%s %q\n", d.Name, s.given)
				case source == "directive flags":
					args = append(args, "--"+d.Name, s.given)
				case !hasFlag(d):
					delete(samples, d)
				case source == "flags":
					args = append(args, "--"+configName(d), s.given)
				case source == "environment":
					environ = append(environ, variableName(d)+"="+s.given)
				case source == "YAML":
					fmt.Fprintf(&file, "%s: %q\n", configName(d), s.given)
				}
			}
			if file.Len() > 0 {
				writeFile(t, filepath.Join(dir, "config"), file.String())
				args = []string{"--config", "config"}
			}
			_, c := startWithSocket(t, dir, sampleLogin, environ, args)
			for d, s := range samples {
				c.expectSetting(d, s.reported)
			}
		})
	}
}

func TestSettingsWithoutFlagAreOnlyDirectives(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "node.yaml")
	for _, d := range settings.All() {
		if hasFlag(d) {
			continue
		}
		writeFile(t, path, d.Name+": 1\n")
		if _, _, text := inProcess(nil, "config", path); !strings.Contains(text, d.Name+" is a directive") {
			t.Errorf("%s in YAML: %s", d.Name, text)
		}
		if _, _, text := inProcess([]string{variableName(d) + "=1"}, "config"); !strings.Contains(text, "is not a setting") {
			t.Errorf("%s in the environment: %s", d.Name, text)
		}
	}
}

func TestEverySettingIsInTheManual(t *testing.T) {
	page, _ := docs.Manual.Page("configuration")
	owners := map[settings.Scope]string{settings.Cluster: "cluster", settings.ACL: "cluster", settings.Node: "node", settings.PerNode: "one node"}
	for _, d := range settings.All() {
		if d.Flag != nil && !strings.Contains(page, "\n- `--"+d.FlagName()+"=") {
			t.Errorf("the manual lacks --%s: run make docs", d.FlagName())
		}
		owner, mutable := owners[d.Scope]
		if listed := regexp.MustCompile("\n`" + d.Name + "`  +" + owner).MatchString(page); listed != mutable {
			t.Errorf("%s: in the table of CONFIG SET: %v, want %v", d.Name, listed, mutable)
		}
	}
}
