package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// inDir makes a new directory with the given files the working directory.
func inDir(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// invoke builds an Invocation from a shell-like line: variables, the binary, and its arguments.
func invoke(line string) (in Invocation) {
	words := strings.Fields(line)
	for strings.Contains(words[0], "=") {
		in.Environ, words = append(in.Environ, words[0]), words[1:]
	}
	in.Binary, in.Args, in.Stdin = words[0], words[1:], strings.NewReader("timeout 9")
	return in
}

var redisFiles = map[string]string{
	"redis.conf": "bind 127.0.0.1 -::1\nport 7000\ndir ./\ntimeout 5\nlogfile \"\"\nio-threads 4\nappendonly yes\n",
	"image.yaml": "node-id: n\ndata-dir: /volume\nresp-addr: 0.0.0.0:6379\nresp-advertise: 127.0.0.1:6379\n" +
		"http-addr: 0.0.0.0:8080\nhttp-advertise: 127.0.0.1:8080\ntimeout: 1\n---\n",
	"master.conf":          "dir empty\nrename-command FLUSHDB \"\"\nrename-command CONFIG hunter2\nuser app on >hunter2 ~*\nmasterauth hunter2\n",
	"typo.conf":            "port 1\n\nmaxmemroy 1gb\n",
	"colon.conf":           "port: 1\n",
	"value.conf":           "\nmaxmemory lots\n",
	"tls.conf":             "\ntls-port 1\n",
	"port.yaml":            "port: 1\n",
	"variable.yaml":        "node-id: n\nrequirepass: ${REDIS_PASSWORD}\n",
	"empty/.keep":          "",
	"used/identity.json":   `{"format":1,"node_id":"old","uuid":"u","state":"pristine"}`,
	"redis/dump.rdb":       "REDIS",
	"redis/appendonly.aof": "*",
	"secret":               "${hunter2} \r\n",
	"blank":                "\n",
	"lines":                "a\nb\n",
	"users.acl":            "user default on >hunter2 ~* +@all\n",
}

func TestEffectiveSettings(t *testing.T) {
	inDir(t, redisFiles)
	for line, want := range map[string][]string{
		"raftkv redis.conf": {
			"node-id=node1", "data-dir=raftkv-data-7000", "resp-addr=127.0.0.1:7000 <port (redis.conf, line 2)", "follower-mode=forward",
			"raft-addr=(not opened)", "http-addr=127.0.0.1:0", "io-threads=4 <redis.conf, line 6; no effect", "maxclients=10000 <default",
		},
		"raftkv --config redis.conf":                                      {"node-id=node1", "port=7000"},
		"raftkv --port 7000 --bind 0.0.0.0 --dir empty":                   {"resp-addr=0.0.0.0:7000", "resp-advertise=127.0.0.1:7000", "data-dir=empty/raftkv-data"},
		"raftkv redis-server --requirepass hunter2 --appendonly yes":      {"bind=* -::*", "port=6379", "requirepass=(set) <command line"},
		"raftkv --requirepass hunter2 --save 60 1":                        {"bind=* -::*", "save=60 1"},
		"raftkv /usr/bin/valkey-server --save 60 1 --loglevel warning":    {"log-level=warn", "save=60 1"},
		"/usr/bin/redis-server":                                           {"node-id=node1", "data-dir=raftkv-data-6379"},
		"redis-server --save 60 1 --save 10 9 --requirepass -hunter2":     {"save=60 1 10 9"},
		"raftkv redis.conf --timeout 6":                                   {"timeout=6 <command line"},
		"RAFTKV_TIMEOUT=7 RAFTKV_PORT=tcp://10.0.0.1:1 raftkv redis.conf": {"timeout=7 <RAFTKV_TIMEOUT in the environment", "port=7000"},
		"raftkv redis.conf -":                                             {"timeout=9 <standard input, line 1"},
		"raftkv --port 1 -":                                               {"timeout=9"},
		"raftkv redis.conf --resp-addr 127.0.0.1:1":                       {"resp-addr=127.0.0.1:1", "port=7000 <redis.conf, line 2; no effect"},
		"raftkv redis.conf --cluster-enabled yes":                         {"follower-mode=redirect"},
		"raftkv redis.conf --raft-addr 127.0.0.1:1":                       {"raft-addr=127.0.0.1:1"},
		"raftkv redis.conf --node-id a --sentinel-nopass --sentinel-addr 127.0.0.1:1": {
			"data-dir=data/a", "raft-addr=127.0.0.1:8000", "http-addr=127.0.0.1:8080", "sentinel-nopass=true",
		},
		"RAFTKV_REDIS_FILES=yes raftkv --port 7000": {"data-dir=raftkv-data"},
		"raftkv --node-id a --redis-files yes":      {"data-dir=raftkv-data"},
		"raftkv --dir used":                         {"node-id=old", "data-dir=used"},
		"raftkv --dir empty --dbfilename cache.rdb": {"data-dir=empty/raftkv-data-cache"},
		"raftkv --dir redis --data-dir new":         {"data-dir=new"},
		"raftkv --port 0 --unixsocket /s":           {"resp-addr=(not opened)", "http-addr=(not opened)"},
		"raftkv --port 0 --tls-port 1 --tls-cert-file c --tls-key-file k --tls-auth-clients no --dir empty": {
			"resp-addr=0.0.0.0:1", "port=0", "tls-cert-file=empty/c",
		},
		"raftkv --port 1 --tls-cert-file c --tls-key-file k --tls-ca-cert-file a": {"port=0", "tls-port=1"},
		"raftkv --port 1 --include master.conf": {
			"rename-command=FLUSHDB (disabled)", "rename-command=CONFIG (set)", "user=app on >(set) ~*", "masterauth=(set)",
		},
		"RAFTKV_CONFIG=image.yaml raftkv redis-server --port 7000": {
			"node-id=n", "data-dir=/volume", "bind=* -::*", "resp-advertise=127.0.0.1:7000", "follower-mode=forward",
		},
		"RAFTKV_CONFIG=image.yaml raftkv redis.conf": {"timeout=5", "data-dir=/volume"},

		// With a node ID, Redis's defaults need one of its directives for ports or directories.
		"redis-server --node-id a --appendonly yes":                             {"resp-addr=127.0.0.1:6379", "follower-mode=redirect", "data-dir=data/a"},
		"raftkv --node-id a --client-output-buffer-limit pubsub 1Gi 8mb 60":     {"client-output-buffer-limit=pubsub 1073741824 8mb 60", "follower-mode=redirect"},
		"raftkv --node-id a --hash-max-ziplist-value 1Ki":                       {"hash-max-listpack-value=1024"},
		"raftkv --node-id a --aclfile users.acl --resp-addr 10.1.2.3:1":         {"user=default on >(set) ~* +@all <users.acl, line 1"},
		"RAFTKV_JOIN_TOKEN_FILE=secret raftkv --node-id a --join 127.0.0.1:1":   {"join-token=(set) <secret (RAFTKV_JOIN_TOKEN_FILE in the environment)"},
		"raftkv --node-id a --timeout 5m --backup-to b --backup-every 1d12h":    {"timeout=300", "backup-every=36h0m0s"},
		"raftkv --node-id a --backup-to b --backup-keep-for 7d":                 {"backup-keep-for=168h0m0s"},
		"raftkv --node-id a --auto-aof-rewrite-min-size 1MiB --maxmemory 1.5gb": {"auto-aof-rewrite-min-size=1048576", "maxmemory=1610612736"},
	} {
		_, all, _, err := Explain(invoke(line))
		if err != nil {
			t.Errorf("%s: %v", line, err)
			continue
		}
		got := "\n"
		for _, e := range all {
			got += fmt.Sprintf("%s=%s\n%[1]s=%[2]s <%s\n", e.Name, e.Value, e.Source)
		}
		for _, setting := range want {
			if !strings.Contains(got, "\n"+setting+"\n") {
				name, _, _ := strings.Cut(setting, "=")
				_, rest, _ := strings.Cut(got, "\n"+name+"=")
				t.Errorf("%s: want %s, got %.120q", line, setting, rest)
			}
		}
		if strings.Contains(got, "hunter2") {
			t.Errorf("%s shows a secret:%s", line, got)
		}
	}
}

func TestRedisUsageErrors(t *testing.T) {
	inDir(t, redisFiles)
	for line, want := range map[string]string{
		"raftkv typo.conf":                              `typo.conf, line 3: unknown directive "maxmemroy"; did you mean "maxmemory"?`,
		"raftkv colon.conf":                             `unknown directive "port:"; did you mean "port"?`,
		"raftkv value.conf":                             `value.conf, line 2: maxmemory: "lots" is not a size`,
		"raftkv tls.conf":                               "tls.conf, line 2: tls-port: tls-cert-file and tls-key-file are missing",
		"raftkv missing.conf":                           "cannot read missing.conf: no such file",
		"raftkv redis.conf other.conf":                  `unexpected argument "other.conf"`,
		"raftkv --config port.yaml":                     "port is a directive of redis-server",
		"raftkv --port 1 --bnd x":                       `unknown flag "--bnd"; did you mean "bind"?`,
		"raftkv --node-id a --dbfilenam x":              `did you mean "--dbfilename"?`,
		"raftkv --port 1 --requirepass --save":          "--requirepass: the value is missing",
		"raftkv --port 1 --join 127.0.0.1:1":            "--node-id is missing",
		"raftkv --port 1 --node-id=":                    "--node-id is missing",
		"raftkv --data-dir d --loglevel warning":        "--node-id is missing",
		"raftkv --port 0":                               "would not listen",
		"raftkv --port 1 --unixsocketperm 778":          "octal",
		"raftkv --dir unmounted":                        `--dir: "unmounted": no such file`,
		"raftkv --dir redis --redis-files no":           "start with --data-dir redis/raftkv-data and run raftkv import redis/dump.rdb",
		"raftkv --dir redis --appendonly yes --group g": "raftkv import redis/appendonly.aof",
		"raftkv --dir redis --keep-data redis":          "--keep-data: pass one of the values",
		"raftkv --port 1 --aclfile missing":             `--aclfile: cannot read "missing"`,
		"raftkv --port 1 --requirepass-file missing":    `--requirepass-file: "missing": no such file`,
		"RAFTKV_REQUIREPASS_FILE=blank raftkv --port 1": `RAFTKV_REQUIREPASS_FILE in the environment: requirepass-file: "blank": the file is empty`,
		"raftkv --port 1 --requirepass-file lines":      "on one line",
		"raftkv --config variable.yaml":                 "variable.yaml, line 2: requirepass: the value looks like a variable",
		"raftkv --port 1 --user a >${PASSWORD}":         `user "a": the password looks like a variable`,

		"raftkv --port 1 --requirepass-file secret --requirepass x": "requirepass is set as well",
	} {
		_, _, err := ParseInvocation(invoke(line))
		if !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}

func TestSecretSources(t *testing.T) {
	inDir(t, redisFiles)
	for _, tt := range []struct{ line, want, warning string }{
		{"RAFTKV_REQUIREPASS=x raftkv --node-id a --requirepass-file secret", "${hunter2} ", ""},
		{"RAFTKV_REQUIREPASS_FILE=missing raftkv --node-id a --requirepass x", "x", ""},
		{"RAFTKV_REQUIREPASS_FILE=secret raftkv --config variable.yaml", "${hunter2} ", ""},
		{"raftkv --node-id a --aclfile blank", "", "defines no users"},
		{"raftkv --config variable.yaml --data-dir used", "${REDIS_PASSWORD}", "looks like a variable"},
	} {
		cfg, _, err := ParseInvocation(invoke(tt.line))
		if err != nil {
			t.Errorf("%s: %v", tt.line, err)
		} else if warnings := strings.Join(cfg.Warnings, ""); string(cfg.RequirePass) != tt.want || !strings.Contains(warnings, tt.warning) {
			t.Errorf("%s: got %q, warnings %q; want %q, %q", tt.line, string(cfg.RequirePass), warnings, tt.want, tt.warning)
		}
	}
	for text, want := range map[string]bool{
		"${A}": true, "x${a:-b}y": true, "$(REDIS_PASSWORD)": true, "$REDIS_PASSWORD": true, "{{ .Values.password }}": true,
		"$ecret": false, "$X9K2": false, "pa$$word": false, "${": false, "$2b$10$abc": false,
	} {
		if got := isPlaceholder(text); got != want {
			t.Errorf("isPlaceholder(%q) = %v", text, got)
		}
	}
}

func TestDays(t *testing.T) {
	for text, want := range map[string]time.Duration{"1d": 24 * time.Hour, " 0.5d ": 12 * time.Hour, "2d30m": 48*time.Hour + 30*time.Minute, "1dx": 0, "1d5": 0} {
		cfg, _, err := parseArgs([]string{"--node-id", "n", "--audit-interval", text}, nil, nil)
		if (err != nil) != (want == 0) || err == nil && cfg.AuditInterval != want {
			t.Errorf("%q: got %+v, %v; want %s", text, cfg, err, want)
		}
	}
}

func TestDetaches(t *testing.T) {
	for _, tt := range []struct {
		supervised, variable string
		want                 bool
	}{{"no", "NOTIFY_SOCKET=/s", true}, {"auto", "NOTIFY_SOCKET=/s", false}, {"systemd", "NOTIFY_SOCKET=/s", false}, {"systemd", "A=b", true}} {
		if got := (&Service{Daemonize: "yes", Supervised: tt.supervised}).Detaches([]string{tt.variable}); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// A small change of the arguments can select another data directory, which must not go unnoticed.
func TestWarnsOfDataLeftBehind(t *testing.T) {
	for _, tt := range []struct {
		used, line string
		warns      bool
	}{
		{"raftkv-data-7000", "raftkv --port 7000", false},
		{"raftkv-data-7000", "raftkv --port 7001", true},
		{"raftkv-data-7000", "raftkv --port 7000 --node-id node1", true},
		{"raftkv-data-7000", "raftkv --port 7000 --dir volume", true},
		{"raftkv-data-7000", "raftkv --port 7000 --data-dir new", false},
		{"data/node1", "raftkv --port 7000", true},
		{"data/a", "raftkv --node-id a --dir volume", true},
		{"data/a", "raftkv --node-id b", false},
		{"volume/data", "RAFTKV_CONFIG=image.yaml raftkv redis-server --dir volume", true},
		{"volume/raftkv-data", "RAFTKV_CONFIG=image.yaml raftkv redis-server", true},
	} {
		inDir(t, map[string]string{
			tt.used + "/identity.json": redisFiles["used/identity.json"], "volume/.keep": "", "image.yaml": "node-id: n\ndata-dir: volume/data\n",
		})
		cfg, _, err := ParseInvocation(invoke(tt.line))
		if err != nil {
			t.Errorf("%s: %v", tt.line, err)
		} else if got := strings.Join(cfg.Warnings, "\n"); strings.Contains(got, "to use the data in "+tt.used+" instead") != tt.warns {
			t.Errorf("%s with data in %s: got the warnings %q", tt.line, tt.used, got)
		}
	}
}

func TestIgnoredRedisFilesAreReported(t *testing.T) {
	identity := redisFiles["used/identity.json"]
	inDir(t, map[string]string{
		"aof/appendonly.aof": "*", "aof/raftkv-data/identity.json": identity,
		"rdb/dump.rdb": "REDIS", "rdb/raftkv-data/identity.json": identity,
		"own/dump.rdb": "REDIS", "own/identity.json": identity,
	})
	for flags, want := range map[string]string{
		"--dir aof --appendonly yes":                  "aof/appendonly.aof",
		"--dir aof --appendonly yes --redis-files no": "",
		"--dir aof":                  "",
		"--dir rdb":                  "rdb/dump.rdb",
		"--dir rdb --data-dir rdb/x": "rdb/dump.rdb",
		"--dir rdb --data-dir rdb/x --redis-files no": "",
		"--dir rdb --redis-files yes":                 "",
		"--dir own":                                   "",
	} {
		c, _, err := ParseInvocation(invoke("redis-server --port 1 " + flags))
		if err != nil {
			t.Fatalf("%s: %v", flags, err)
		}
		got := ""
		for _, warning := range c.Warnings {
			if strings.Contains(warning, "--redis-files yes") && strings.Contains(warning, "--redis-files no") {
				got, _, _ = strings.Cut(warning, " ")
			}
		}
		if got != want {
			t.Errorf("%s: got the warnings %q, want one about %q", flags, c.Warnings, want)
		}
	}
}

func TestHarmlessTuningIsAccepted(t *testing.T) {
	inDir(t, nil)
	for _, flags := range []string{
		"--activedefrag yes", "--oom-score-adj yes", "--tls-dh-params-file dh.pem", "--tls-ciphersuites TLS_AES_256_GCM_SHA384",
		"--tls-client-cert-file c", "--cluster-node-timeout 500", "--cluster-announce-bus-port 16379", "--slave-read-only no",
		"--repl-diskless-load flushdb", "--repl-diskless-load flush-before-load", "--shutdown-on-sigterm failover", "--lookahead 0",
	} {
		if c, _, err := ParseInvocation(invoke("raftkv --port 1 " + flags)); err != nil {
			t.Errorf("%s: %v", flags, err)
		} else if len(c.Ignored) != 1 {
			t.Errorf("%s: ignored %v, want that setting", flags, c.Ignored)
		}
	}
	for flags, want := range map[string]string{
		"--supervised upstart": "upstart has no effect", "--tls-ca-cert-dir d": "TLS is off", "--tls-protocols TLSv1.3": "tls-protocols has no effect",
	} {
		if c, _, err := ParseInvocation(invoke("raftkv --port 1 " + flags)); err != nil {
			t.Errorf("%s: %v", flags, err)
		} else if !strings.Contains(fmt.Sprint(c.Warnings), want) {
			t.Errorf("%s: got warnings %q, want %s", flags, c.Warnings, want)
		}
	}
}

func TestDirectoryInPlaceOfFile(t *testing.T) {
	inDir(t, map[string]string{"mounted.conf/.keep": ""})
	for _, args := range []string{"mounted.conf", "--include mounted.conf", "--aclfile mounted.conf"} {
		c, _, err := ParseInvocation(invoke("redis-server " + args))
		if err != nil {
			t.Errorf("%s: %v", args, err)
		} else if !strings.Contains(fmt.Sprint(c.Warnings), "mounted.conf is a directory") {
			t.Errorf("%s: got the warnings %q", args, c.Warnings)
		}
		if _, _, err := ParseInvocation(invoke("raftkv " + args)); !strings.Contains(fmt.Sprint(err), "is a directory") {
			t.Errorf("raftkv %s: got %v, want an error", args, err)
		}
	}
}
