package imagestyle

import (
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
)

// describe returns a container. The items of text are separated by commas and spaces. Each is a variable,
// "mount PATH", "file PATH [CONTENT]", "dir PATH" or "args ...". /data is an anonymous volume unless it is mounted.
func describe(text string) *container.Container {
	root, table := fstest.MapFS{}, "1 0 0:1 / / rw\n2 1 8:1 /docker/volumes/"+strings.Repeat("a", 64)+"/_data /data rw\n"
	environ, args := []string{"PATH=/bin", "HOSTNAME=h", "RAFTKV_DROP_IN=yes"}, []string(nil)
	for item := range strings.SplitSeq(text, ", ") {
		switch kind, rest, _ := strings.Cut(item, " "); kind {
		case "mount":
			table += "3 1 8:1 /docker/volumes/app/_data " + rest + " rw\n"
		case "file":
			name, content, _ := strings.Cut(rest, " ")
			root[name[1:]] = &fstest.MapFile{Data: []byte(content + "\n"), Sys: &syscall.Stat_t{Uid: 1234}}
		case "dir":
			root[rest[1:]] = &fstest.MapFile{Mode: fs.ModeDir}
		case "args":
			args = strings.Fields(rest)
		default:
			environ = append(environ, item)
		}
	}
	root["proc/self/mountinfo"] = &fstest.MapFile{Data: []byte(table)}
	return container.New(root, environ, args)
}

func TestChoice(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "official",
		"REDIS_PASSWORD=p":                       "bitnami in /data",
		"REDIS_PASSWORD=p, mount /data":          "bitnami in /data",
		"REDIS_PASSWORD=p, DB_HOST=db":           "bitnami in /data",
		"REDIS_PASSWORD=null":                    "official",
		"REDIS_PASSWORD=p, file /data/dump.rdb":  "official",
		"REDIS_PASSWORD=p, args --save 60 1":     "official",
		"REDIS_PORT_NUMBER=1":                    "official",
		"REDIS_DATA_DIR=./redis":                 "official",
		"REDIS_DATA_DIR=/db, mount /db":          "redis-stack in /db",
		"REDIS_ARGS=--appendonly yes":            "redis-stack in /data",
		"REDIS_ARGS=--save 1 1, args --save 1 1": "official",
		"file /redis-stack.conf":                 "redis-stack in /data",
		"mount /var/lib/redis":                   "harbor in /var/lib/redis",

		"REDIS_PASSWORD=p, DB_HOST=db, mount /data":                              "official",
		"REDIS_PASSWORD=p, DB_HOST=db, mount /data, REDIS_AOF_ENABLED=no":        "bitnami in /data",
		"REDIS_PASSWORD=p, file /data/raftkv-data/identity.json":                 "official",
		"REDIS_PASSWORD=p, file /data/dump.rdb, file /data/raftkv-style-bitnami": "bitnami in /data",
		"REDIS_PASSWORD=p, file /data/dump.rdb, DROP_IN_STYLE=bitnami":           "bitnami in /data",
		"REDIS_PASSWORD=p, mount /bitnami, DROP_IN_STYLE=official":               "official",
		"REDIS_PASSWORD=p, DB_HOST=db, mount /data, mount /bitnami":              "bitnami in /bitnami/redis/data",
		"REDIS_PASSWORD=p, REDIS_DATA_DIR=/db, mount /db":                        "bitnami in /db",
		"REDIS_PASSWORD=p, REDIS_DATA_DIR=/db, mount /bitnami/redis":             "bitnami in /bitnami/redis/data",
		"REDIS_PASSWORD=p, REDIS_ARGS=--requirepass p":                           "redis-stack in /data",
		"REDIS_PASSWORD=p, REDIS_ARGS=--appendonly yes":                          "bitnami in /data",
		"REDIS_PASSWORD=p, file /var/lib/redis/dump.rdb":                         "harbor in /var/lib/redis",
		"REDIS_PASSWORD=p, mount /var/lib/redis":                                 "harbor in /var/lib/redis",
		"VALKEY_PASSWORD=p, mount /bitnami":                                      "bitnami in /bitnami/valkey/data",
		"VALKEY_PASSWORD=p, VALKEY_EXTRA_FLAGS=--hz 5, args --hz 5":              "bitnami in /data",
		"VALKEY_EXTRA_FLAGS=--hz 5, args --hz 5":                                 "official",
		"ALLOW_EMPTY_PASSWORD=yes, file /bitnami/valkey/data/appendonlydir/m":    "bitnami in /bitnami/valkey/data",
		"mount /var/lib/redis, file /data/dump.rdb":                              "official",
		"mount /var/lib/redis, args /etc/redis.conf":                             "harbor in /var/lib/redis",
		"DROP_IN_STYLE=redis-stack-server, mount /var/lib/redis-stack":           "redis-stack-server in /var/lib/redis-stack",
	} {
		d, err := Decide(describe(text))
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := strings.TrimSuffix(d.name+" in "+d.Dir, " in "); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestSettings(t *testing.T) {
	const (
		base = "/opt/bitnami/redis/"
		open = "ALLOW_EMPTY_PASSWORD=true, "
		tls  = open + "REDIS_TLS_ENABLED=yes, REDIS_TLS_CERT_FILE=/c, REDIS_TLS_KEY_FILE=/k, "
	)
	// The value lists what the result must contain in this order, or with "!" must not.
	for text, want := range map[string]string{
		"REDIS_PASSWORD=p":     "protected-mode [yes]; requirepass [p]; port [6379]; appendonly [yes]; daemonize [no]; !protected-mode [no]; uid 1001",
		`REDIS_PASSWORD="a b"`: "requirepass [a b]",
		"REDIS_PASSWORD=p, REDIS_PASSWORD_FILE=/s, file /s q":                                        "requirepass [q]",
		"RAFTKV_REQUIREPASS=p, mount /bitnami":                                                       "!requirepass",
		open + "file /bitnami/redis/data/dump.rdb":                                                   "protected-mode [no]; uid 1234",
		open + "REDIS_ALLOW_REMOTE_CONNECTIONS=no, REDIS_PORT_NUMBER=7000":                           "bind [127.0.0.1 -::1]; port [7000]",
		open + "REDIS_AOF_ENABLED=no, REDIS_RDB_POLICY=900#1 60#5":                                   "appendonly [no]; save [900 1 60 5]",
		open + "REDIS_RDB_POLICY_DISABLED=yes, REDIS_IO_THREADS=4":                                   "save []; io-threads [4]",
		open + "REDIS_ACLFILE=/acl, REDIS_DISABLE_COMMANDS=keys,CONFIG":                              "aclfile [/acl]; rename-command [KEYS ]; rename-command [CONFIG ]",
		open + "REDIS_EXTRA_FLAGS=--hz 5, file " + base + "mounted-etc/overrides.conf":               "include [" + base + "mounted-etc/overrides.conf]; hz [5]",
		open + "REDIS_MASTER_HOST=m, REDIS_TLS_CA_FILE=/ca":                                          "no effect with these settings: REDIS_MASTER_HOST, REDIS_TLS_CA_FILE",
		tls + "REDIS_TLS_CA_FILE=/ca":                                                                "port [0]; tls-port [6379]; tls-cert-file [/c]; tls-key-file [/k]; tls-auth-clients [yes]; tls-ca-cert-file [/ca]",
		tls + "REDIS_TLS_CA_DIR=/ca, REDIS_TLS_PORT=6380":                                            "!port [0]; tls-port [6380]; tls-ca-cert-dir [/ca]",
		"REDIS_PASSWORD=p, file " + base + "mounted-etc/redis.conf":                                  "protected-mode [yes]; include; !requirepass; !appendonly; exists: REDIS_PASSWORD",
		open + "REDIS_DISABLE_COMMANDS=KEYS, file " + base + `etc/redis.conf rename-command KEYS ""`: "include [" + base + "etc/redis.conf]; appendonly; !rename-command",
		"VALKEY_PASSWORD=p, VALKEY_EXTRA_FLAGS=--hz 5, args --hz 5":                                  "requirepass [p]; hz [5]; args []",
		"file /redis-stack.conf, REDIS_ARGS=--dir /db":                                               "include [/redis-stack.conf]; dir [/data]; daemonize [no]; dir [/db]",
		"REDISEARCH_ARGS=timeout 5 MAXSEARCHRESULTS 7":                                               "loadmodule [/opt/redis-stack/lib/redisearch.so]; search-timeout [5]; search-max-search-results [7]",
		"REDISTIMESERIES_ARGS=retention_policy 5 DUPLICATE_POLICY last":                              "ts-retention-policy [5]; ts-duplicate-policy [last]",
		"DROP_IN_STYLE=redis-stack-server, REDIS_ARGS=--hz 5, args /my.conf --hz 6":                  "include [/my.conf]; dir [/data]; !hz [5]; args [--hz 6]; REDIS_ARGS is ignored",
		"mount /var/lib/redis, file /etc/redis.conf":                                                 "protected-mode [yes]; include [/etc/redis.conf]; uid 999",
		"file /bitnami/redis/data/dump.rdb, args --dir /bitnami/redis/data":                          "uid 1234",

		open + "REDIS_PORT_NUMBER_FILE=/p, file /p 7000\r, REDIS_AOF_ENABLED_FILE=/a, file /a no\r": "port [7000]; appendonly [no]",

		"mount /bitnami":                                     "error: REDIS_PASSWORD is empty or not set",
		"REDIS_PASSWORD_FILE=/missing":                       "error: REDIS_PASSWORD_FILE: cannot read",
		"REDIS_PASSWORD_FILE=/s, file /s":                    "error: REDIS_PASSWORD is empty or not set",
		"VALKEY_PASSWORD=p, VALKEY_REPLICATION_MODE=replica": "error: VALKEY_REPLICATION_MODE",
		open + "REDIS_NODES=a b":                             "error: REDIS_NODES",
		open + "REDIS_TLS_ENABLED=yes":                       "error: REDIS_TLS_ENABLED needs",
		"REDIS_ARGS=requirepass hidden":                      "error: REDIS_ARGS; !hidden",
		"REDISBLOOM_ARGS=ERROR_RATE 0.1":                     "error: REDISBLOOM_ARGS",
		"REDISEARCH_ARGS=NOGC":                               "error: REDISEARCH_ARGS",
		"DROP_IN_STYLE=other":                                "error: DROP_IN_STYLE must be",
	} {
		got := summarize(Decide(describe(text)))
		rest := got
		for part := range strings.SplitSeq(want, "; ") {
			var found bool
			if banned, isBanned := strings.CutPrefix(part, "!"); isBanned {
				found = !strings.Contains(got, banned)
			} else {
				_, rest, found = strings.Cut(rest, part)
			}
			if !found {
				t.Errorf("%s: got %s, want %s", text, got, part)
				break
			}
		}
	}
}

func summarize(d *Decision, err error) (text string) {
	if err != nil {
		return "error: " + err.Error()
	}
	for _, directive := range d.Directives {
		text += fmt.Sprint(directive.Name, " ", directive.Args, "; ")
	}
	if user := d.UserFor("/bitnami/redis/data"); user != nil {
		text += fmt.Sprint("uid ", user.UID, "; ")
	}
	return text + fmt.Sprint("args ", d.Args, " ", d.Notes)
}

func TestFirstStart(t *testing.T) {
	const bitnamiDir, both = "/bitnami/redis/data", "REDIS_PASSWORD=p, file /bitnami/redis/data/dump.rdb, file /data/dump.rdb"
	for _, tt := range []struct {
		text, dir string
		loads     bool
		want      string
	}{
		{"file /bitnami/redis/data/dump.rdb, args --hz 5", "/data", false, "would start empty"},
		{"file /bitnami/redis/data/dump.rdb, args --hz 5", "/data", true, "<nil>"},
		{"file /bitnami/redis/data/dump.rdb, DROP_IN_STYLE=official", "/data", false, "<nil>"},
		{"file /var/lib/redis/data/dump.rdb, REDIS_PASSWORD=p", "/data", false, "would start empty"},
		{"file /var/lib/redis/dump.rdb, REDIS_PASSWORD=p, args --hz 5", "/data", false, "set RAFTKV_REQUIREPASS"},
		{"file /var/lib/redis-stack/dump.rdb", "/data", false, "would start empty"},
		{"file /data/dump.rdb, args --dir /data/second", "/data/second", false, "<nil>"},
		{"REDIS_PASSWORD=p, mount /bitnami, file /data/dump.rdb", bitnamiDir, false, "would start empty"},
		{both, bitnamiDir, true, "both /bitnami/redis/data and /data hold data"},
		{both + ", DROP_IN_STYLE=bitnami", bitnamiDir, true, "<nil>"},
	} {
		d, err := Decide(describe(tt.text))
		if err == nil {
			err = d.CheckFirstStart(tt.dir, tt.loads)
		}
		if got := fmt.Sprint(err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.text, got, tt.want)
		}
	}
}
