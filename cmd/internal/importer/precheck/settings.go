package precheck

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/fsm/system"
	series "github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/server/settings"
)

// redisDefaults holds the Redis defaults that differ from the values RaftKV reports for inert
// settings.
var redisDefaults = map[string]string{
	"appendfsync": "everysec", "save": "3600 1 300 100 60 10000", "replica-serve-stale-data": "yes", "log-timestamp-format": "legacy",
}

func (s *checker) checkSettings(n *node) {
	all, ok := n.try("CONFIG", "GET", "*")
	if !ok {
		s.add(unchecked, "Settings, and the size of the replication buffers: CONFIG GET is refused. Compare maxmemory, "+
			"maxmemory-policy and notify-keyspace-events yourself.")
		return
	}
	for i := 0; i+1 < len(all.Elems); i += 2 {
		n.config[all.Elems[i].Text()] = all.Elems[i+1].Text()
	}
	if flags := n.flags(); flags != "" {
		s.add(action, "To keep these settings, start every node with the flags below. For a Redis Cluster, add up maxmemory across masters.%s", flags)
	}
	if lines := n.configSets(); lines != "" {
		s.add(action, "To keep these settings, run the commands below in RaftKV.%s", lines)
	}
	if n.config["requirepass"] != "" {
		s.add(action, "The password is not imported. Set it on every node with RAFTKV_REQUIREPASS.")
	}
	if number(n.config["tls-port"]) != 0 {
		s.add(action, "The server uses TLS. Start the nodes with --tls-cert-file, --tls-key-file and --tls-ca-cert-file.")
	}
	for _, name := range []string{"tls-protocols", "tls-ciphers"} {
		if value := n.config[name]; value != "" {
			s.add(action, "The server restricts TLS. Start the nodes with --%s='%s'.", name, escape(value))
		}
	}
	if n.config["unixsocket"] != "" {
		s.add(note, "The server has a Unix socket. Start the nodes with --unixsocket for the clients that use it.")
	}
	var inert []string
	for _, p := range settings.InScope(settings.Inert) {
		value, has := n.config[p.Name]
		if !has || value == p.Default || value == cmp.Or(redisDefaults[p.Name], p.Default) || p.Secret && value == "" {
			continue
		}
		if _, err := p.Parse(value); err != nil && value != "" && err.Error() == p.Why {
			s.add(note, "RaftKV rejects the value of %s: %s.", p.Name, p.Why) // omit the value, which may be a password
		} else if warning := p.MemoryWarning(value); warning != "" {
			s.add(action, "%s. The estimates above assume the server's memory use. To check that the data fits, "+
				"run raftkv import --dry-run with --node on an RDB file.", warning)
		} else {
			inert = append(inert, p.Name)
		}
	}
	if len(inert) > 0 {
		s.add(note, "Settings that differ from the defaults of Redis 7.2, but have no effect in RaftKV: %s.", list(inert))
	}
}

// flags returns the node flags, one per line, that reproduce the server's settings where they
// differ from RaftKV's defaults.
func (n *node) flags() (lines string) {
	all, _ := config.Settings() // fails only if the flag declarations are invalid
	for _, flag := range all {
		name, fallback, _ := strings.Cut(strings.TrimPrefix(flag.Usage, "--"), "=")
		value := n.config[name]
		switch {
		case value == "" || value == fallback || name == "requirepass" || strings.HasPrefix(name, "tls-"):
			continue
		case name == "log-format" || name == "protected-mode" || name == "enable-debug-command" || name == "hide-user-data-from-log": // should not be copied blindly
			continue
		case name == "logfile" || name == "pidfile": // the server still uses these files during the import
			continue
		case strings.HasPrefix(name, "unixsocket"): // has its own note
			continue
		case name == "repl-backlog-size": // not used for replication between RaftKV nodes
			continue
		case name == "client-output-buffer-limit":
			limits, err := settings.ParseOutputLimits(value, settings.DefaultOutputLimits())
			if limits.Replica = settings.DefaultOutputLimits().Replica; err != nil || limits == settings.DefaultOutputLimits() {
				continue
			}
			value = limits.String()
		}
		if size, err := settings.ParseSize(fallback, 0, math.MaxInt64); err != nil || strconv.FormatInt(size, 10) != value {
			lines += fmt.Sprintf("\n--%s='%s'", name, escape(value))
		}
	}
	return lines
}

// configSets returns CONFIG SET commands, one per line, for non-default settings that have no flag.
func (n *node) configSets() (lines string) {
	add := func(name, value string, fallback int64, note string) {
		if got, err := strconv.ParseInt(value, 10, 64); err == nil && got != fallback {
			lines += fmt.Sprintf("\nredis-cli CONFIG SET %s %d   # %s", name, got, note)
		}
	}
	for _, p := range system.Settings() {
		if p.Fraction || slices.Contains(series.Names, p.Name) {
			lines += configSet(settings.Find(p.Name), n.config[p.Name])
		} else if !p.Hidden && p.Name != system.MaxMemory { // flags covers maxmemory
			add(p.Name, cmp.Or(n.config[p.Name], n.config[p.Alias]), p.Default, "once")
		}
	}
	ours := settings.New()
	for _, p := range []struct {
		name     string
		standard int64
	}{
		{"latency-monitor-threshold", ours.LatencyThreshold.Load()}, {"tracking-table-max-keys", ours.TrackedKeys.Load()},
	} {
		add(p.name, n.config[p.name], p.standard, "on each node, after each start")
	}
	return lines
}

// configSet returns the line that sets a cluster-wide setting, or "" if the value is invalid or the default.
func configSet(d *settings.Setting, value string) string {
	value, err := d.Parse(value)
	if err != nil || value == d.Default {
		return ""
	}
	if strings.Contains(value, ";") {
		value = "'" + value + "'"
	}
	return fmt.Sprintf("\nredis-cli CONFIG SET %s %s   # once", d.Name, value)
}

func (s *checker) checkUsers(n *node) {
	users, ok := n.try("ACL", "USERS")
	if !ok && (n.major() >= 6 || len(n.info) == 0) {
		s.add(unchecked, "Users: ACL USERS is refused. Users are not imported automatically.")
	}
	var names []string
	for _, u := range users.Elems {
		if u.Text() != "default" {
			names = append(names, escape(u.Text()))
		}
	}
	if len(names) > 0 {
		s.add(action, "Users are not imported automatically: %s. Run each line of the server's ACL LIST in RaftKV, with ACL SETUSER "+
			"in place of its first word. Passwords carry over as hashes.", list(names))
	}
	if len(names) > 0 && n.info["valkey_version"] >= "9.1" {
		s.add(action, "Remove the word alldbs from those lines. RaftKV cannot restrict a user to specific databases.")
	}
}
