package imagestyle

import (
	"slices"
	"strings"
	"testing"
)

// requiredPassword returns the password that the plan sets, or "".
func requiredPassword(d *Decision) (password string) {
	for _, directive := range d.Directives {
		if directive.Name == "requirepass" {
			password = directive.Value()
		}
	}
	return password
}

func TestPassword(t *testing.T) {
	const mountedConf = "/opt/bitnami/redis/mounted-etc/redis.conf"
	for text, want := range map[string]string{
		"REDIS_PASSWORD=p, file /var/lib/redis/dump.rdb":                        "p",
		"REDIS_PASSWORD=p, file /var/lib/redis/raftkv-data/identity.json":       "p",
		"REDIS_PASSWORD=p, mount /var/lib/redis, args --loglevel warning":       "p",
		"REDIS_PASSWORD=p, mount /var/lib/redis/data, args --hz 5":              "p",
		"REDIS_PASSWORD=p, mount /var/lib/redis, args /etc/redis.conf":          "p",
		"REDIS_PASSWORD_FILE=/s, file /s q, file /var/lib/redis/dump.rdb":       "q",
		"REDIS_PASSWORD=p, REDIS_AOF_ENABLED=no, file /data/dump.rdb":           "p",
		"REDIS_PASSWORD=p, REDIS_AOF_ENABLED=no, file /redis-stack.conf":        "p",
		"REDIS_PASSWORD=p, ALLOW_EMPTY_PASSWORD=yes, mount /bitnami/valkey":     "p",
		"REDIS_PASSWORD=p, dir " + mountedConf:                                  "p",
		"REDIS_ARGS=--requirepass p, ALLOW_EMPTY_PASSWORD=yes, mount /bitnami":  "p",
		"REDIS_EXTRA_FLAGS=--hz 5 --requirepass p, file /data/dump.rdb":         "p",
		"REDIS_PASSWORD=p, REDIS_ARGS=--requirepass q, mount /var/lib/redis":    "q",
		"REDIS_PASSWORD=p, file /data/dump.rdb":                                 "",
		"REDIS_PASSWORD=p, file /redis-stack.conf":                              "",
		"REDIS_PASSWORD=p, mount /bitnami, args --hz 5":                         "",
		"REDIS_PASSWORD=p, file " + mountedConf:                                 "",
		"REDIS_PASSWORD=null, mount /var/lib/redis, file /data/dump.rdb":        "",
		"REDIS_PASSWORD=p, file /var/lib/redis/dump.rdb, DROP_IN_STYLE=harbor":  "",
		"REDIS_PASSWORD_FILE=/missing, file /var/lib/redis/dump.rdb":            "error",
		"REDIS_PASSWORD_FILE=/empty, file /empty, file /var/lib/redis/dump.rdb": "error",
		"REDIS_EXTRA_FLAGS=stray --requirepass p, file /var/lib/redis/dump.rdb": "error",
	} {
		got := "error"
		if d, err := Decide(describe(text)); err == nil {
			got = requiredPassword(d)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// Whatever the combination of evidence, a password is required or the log names its variable.
func TestNoPasswordIsIgnoredSilently(t *testing.T) {
	evidence := []string{
		"file /data/dump.rdb", "mount /data", "DB_HOST=db", "args --hz 5", "mount /var/lib/redis", "file /var/lib/redis/dump.rdb",
		"mount /bitnami/valkey", "file /opt/bitnami/redis/mounted-etc/redis.conf", "ALLOW_EMPTY_PASSWORD=yes", "file /redis-stack.conf",
		"DROP_IN_STYLE=official", "DROP_IN_STYLE=harbor", "DROP_IN_STYLE=redis-stack-server",
	}
	for _, setting := range []string{"REDIS_PASSWORD=p", "VALKEY_PASSWORD_FILE=/s, file /s p", "REDIS_ARGS=--requirepass p", "REDIS_EXTRA_FLAGS=--requirepass p"} {
		variable, _, _ := strings.Cut(setting, "=")
		for i, first := range evidence {
			for j, second := range evidence[:i+1] {
				for _, third := range evidence[:j+1] {
					text := strings.Join(slices.Compact([]string{setting, first, second, third}), ", ")
					if d, err := Decide(describe(text)); err == nil && requiredPassword(d) != "p" && !strings.Contains(d.Ignored, variable) {
						t.Fatalf("%s: no password is required, and the warning is %q", text, d.Ignored)
					}
				}
			}
		}
	}
}
