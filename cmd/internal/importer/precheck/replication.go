package precheck

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/server/settings"
)

// permission is whether the current user may run a command.
type permission int

const (
	unknown permission = iota
	allowed
	refused
)

// permissionFor determines whether the user may run a command, without running it.
func (n *node) permissionFor(command ...string) permission {
	info, answered := n.try("COMMAND", "INFO", command[0])
	if answered && len(info.Elems) == 1 && info.Elems[0].IsNull() { // hidden by rename-command
		return refused
	}
	user := cmp.Or(n.Address.User, "default")
	if v, ok := n.try(slices.Concat([]string{"ACL", "DRYRUN", user}, command)...); ok && v.Text() == "OK" {
		return allowed
	} else if ok {
		return refused
	}
	if answered && n.major() > 0 && n.major() < 6 { // no ACLs before Redis 6
		return allowed
	}
	if v, _ := n.try("ACL", "GETUSER", user); answered && field(v, "commands").Text() == "+@all" {
		return allowed
	}
	return unknown
}

// checkPermissions verifies that the user may run the commands needed for an import and its
// cut-over.
func (s *checker) checkPermissions(n *node) {
	var undetermined []string
	denied := func(name string, args ...string) bool {
		a := n.permissionFor(append(strings.Fields(name), args...)...)
		if a == unknown {
			undetermined = append(undetermined, name)
		}
		return a == refused
	}
	if denied("PSYNC", "?", "-1") || denied("REPLCONF", "ACK", "0") {
		if denied("SCAN", "0") || denied("DUMP", "key") {
			s.add(blocker, "This user may neither replicate nor use SCAN and DUMP. Grant it +psync +replconf.")
		} else {
			s.add(action, "This user may not replicate. Grant it +psync +replconf. Otherwise the import copies by SCAN and "+
				"DUMP, and you must stop the writers yourself before its last pass.")
		}
	} else if denied("SCAN", "0") || denied("DUMP", "key") || denied("PTTL", "key") {
		s.add(action, "This user may not read keys, so the import cannot compare its copy with the source, or take the source's result of "+
			"a module's command. Grant it ~* +scan +dump +pttl +pexpiretime +select +function|list.")
	}
	if denied("CONFIG SET", "min-replicas-to-write", "1") {
		s.add(action, "CONFIG SET is refused, so --cut-over cannot make the server refuse writes. Allow it, or stop the writers yourself "+
			"and cut over with --scan --writers-stopped.")
	} else if denied("CONFIG REWRITE") || len(n.info) > 0 && n.info["config_file"] == "" {
		s.add(action, "The server cannot save its settings (CONFIG REWRITE). If it restarts after the cut-over, it will accept writes again.")
	}
	if old := n.major() > 0 && (n.major() < 6 || strings.HasPrefix(n.info["redis_version"], "6.0")); old || denied("CLIENT PAUSE", "1", "WRITE") {
		s.add(note, "CLIENT PAUSE WRITE is not available. At the cut-over, writers get errors immediately instead of waiting.")
	}
	if len(undetermined) > 0 {
		s.add(unchecked, "Whether this user may run %s: ACL DRYRUN is not available.", list(undetermined))
	}
}

func (s *checker) checkScripts(n *node) {
	if s.probe == nil {
		return
	}
	if err := s.probe.CheckScripts(n.Conn, n.info); err != nil {
		s.add(action, "Before the cut-over: %v.", err)
	}
}

const (
	outageSeconds = 60       // length of an outage that should not force a full resync
	copyRate      = 20 << 20 // bytes per second; a conservative estimate
)

// checkBuffers checks the replication backlog and output buffer limits. It uses total client input
// as an upper bound on the write rate.
func (s *checker) checkBuffers(n *node) {
	rate := number(n.info["total_net_input_bytes"]) / max(number(n.info["uptime_in_seconds"]), outageSeconds)
	if backlog := number(n.config["repl-backlog-size"]); backlog > 0 && backlog < rate*outageSeconds {
		s.add(action, "%s receives about %s per second. After a one-minute outage its backlog of %s may not be enough, and the import "+
			"would start over. Run on the source:\nCONFIG SET repl-backlog-size %dmb",
			escape(n.Address.Host), progress.Size(rate), progress.Size(backlog), 2*rate*outageSeconds>>20+1)
	}
	limits, _ := settings.ParseOutputLimits(n.config["client-output-buffer-limit"], settings.OutputLimits{})
	waiting := rate * (outageSeconds + number(n.info["used_memory"])/copyRate)
	if l := limits.Replica; l.Hard > 0 && l.Hard < waiting || l.Soft > 0 && l.Soft < waiting {
		s.add(action, "During the initial sync, %s may have to buffer %s of writes, which exceeds its replica output buffer limit. "+
			"Run on the source:\nCONFIG SET client-output-buffer-limit 'slave %dmb 0 0'", escape(n.Address.Host), progress.Size(waiting), 2*waiting>>20+1)
	}
}

func (s *checker) checkPeers(n *node) {
	if n.info["role"] == "slave" {
		s.add(action, "This server is a replica of %s:%s. Import from that master instead: a cut-over can block writes only there.",
			escape(n.info["master_host"]), escape(n.info["master_port"]))
	}
	if number(n.info["connected_slaves"]) > 0 {
		s.add(action, "The source has replicas. After the cut-over they serve stale data, and may accept writes if promoted. Stop them at that point.")
	}
	if v, ok := n.try("PUBSUB", "NUMSUB", "__sentinel__:hello"); !ok {
		s.add(unchecked, "Sentinels: PUBSUB NUMSUB is refused.")
	} else if field(v, "__sentinel__:hello").Int > 0 {
		s.add(action, "Sentinels are monitoring the source. Stop them before the cut-over, or they may promote a master that accepts writes. "+
			"Their clients can query RaftKV instead: see raftkv help modes.")
	}
}
