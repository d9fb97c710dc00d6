package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/redisconf"
)

func TestRedactArgs(t *testing.T) {
	for _, tt := range []struct{ args, want string }{ // | separates the arguments
		{"--requirepass|pw|--port|7000", "--requirepass|***|--port|7000"},
		{"--requirepass=pw|--node-id=a", "--requirepass=***|--node-id=a"},
		{"redis-server|redis.conf|--RequirePass pw", "redis-server|redis.conf|--RequirePass ***"},
		{"--requirepass||--requirepass-file|/run/pw", "--requirepass||--requirepass-file|/run/pw"},
		{"--primaryauth|-pw", "--primaryauth|***"},
		{"--user|app|on|>pw|--save|60|1", "--user|***|***|***|--save|60|1"},
		{"--user app on|>pw", "--user ***|***"},
		{"--rename-command|CONFIG|unguessable", "--rename-command|***|***"},
		{"config|--join-token|t", "config|--join-token|***"},
		{"health|--tls-key-file-pass|pw|--ready", "health|--tls-key-file-pass|***|--ready"},
		{"import|redis://u:p@w@a:1/0|--node=rediss://pw@b", "import|redis://***@a:1/0|--node=rediss://***@b"},
		{"promote|u:pw@a:1|b:1", "promote|***@a:1|b:1"},
		{"status|--node|unix://:pw@/run/s", "status|--node|unix://***@/run/s"},
		{"--s3-credentials-endpoint|http://a/b?token=t", "--s3-credentials-endpoint|http://a/b?***"},
		{"--data-dir|/var/lib/raftkv@1|--backup-to|s3://b/p", "--data-dir|/var/lib/raftkv@1|--backup-to|s3://b/p"},
		{"--|-", "--|-"},
	} {
		if got := strings.Join(redactArgs(strings.Split(tt.args, "|")), "|"); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.args, got, tt.want)
		}
	}
}

// A flag whose name suggests a secret must be declared as one.
func TestEverySecretFlagIsRedacted(t *testing.T) {
	suggestsSecret := regexp.MustCompile(`(?i)(pass|password|passphrase|auth|token|secret)$`)
	check := func(args ...string) {
		if got := redactArgs(append(args, "hush")); slices.Contains(got, "hush") {
			t.Errorf("ps shows %q: give the flag the type config.Secret, or set Secret in its declaration", got)
		}
	}
	switches := []string{"sentinel-nopass"}
	names, err := config.VariableSettings()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(names, redisconf.Names()...) {
		if suggestsSecret.MatchString(name) && !slices.Contains(switches, name) {
			check("--" + name)
		}
	}
	for _, s := range subcommands() {
		arguments, err := config.Arguments(s.flags)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range arguments {
			if a.TakesValue && suggestsSecret.MatchString(a.Name) {
				check(s.name, "--"+a.Name)
			}
		}
	}
}
