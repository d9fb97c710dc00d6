package commands

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// settingHook connects a setting to the server's state. Most settings need none, because their
// users load the value each time.
type settingHook struct {
	// get returns the value in force, if package settings does not hold it.
	get func(s caller) string
	// check validates a node setting or an inert one further than its type does, and returns the value to store.
	check func(s caller, canonical string) (string, error)
	// changed puts a new value of a node setting into effect.
	changed func(s caller)
	// encode converts a cluster-wide setting that is neither a number nor a choice for the log.
	encode func(value string) (int64, error)
	// replicate changes a setting in the scope settings.ACL.
	replicate func(s caller, value string) error
	// synonyms maps values of a setting that is fixed at startup to the value that means the same.
	synonyms map[string]string
}

// meaning resolves synonyms.
func (h settingHook) meaning(value string) string {
	if same, ok := h.synonyms[value]; ok {
		return same
	}
	return value
}

// settingHooks is keyed by the name of the setting.
var settingHooks = map[string]settingHook{
	"acllog-max-len":        {changed: func(s caller) { s.shared.Users.Log.SetMax(int(s.shared.Settings.ACLLogLen.Load())) }},
	"appendonly":            {check: checkAppendOnly},
	"databases":             {get: func(s caller) string { return strconv.Itoa(s.shared.Databases()) }},
	"enable-debug-command":  {get: func(s caller) string { return cmp.Or(s.shared.Debug, "no") }},
	"export-target":         {check: func(_ caller, name string) (string, error) { return export.CheckTarget(name) }},
	"leader-priority":       {changed: func(s caller) { s.srv.LeaderPriority.Store(s.shared.Settings.LeaderPriority.Load()) }},
	"log-format":            {synonyms: map[string]string{"legacy": "text", "logfmt": "text"}},
	"maxclients":            {check: checkMaxClients},
	"maxmemory-clients":     {changed: func(s caller) { s.shared.LimitClients() }},
	"min-replicas-to-write": {check: checkMinReplicas},
	"repl-backlog-size":     {changed: func(s caller) { s.srv.Exports.SetBacklog(s.shared.Settings.Backlog.Load()) }},
	"replicaof":             {get: getReplicaOf},
	"requirepass":           {get: getPassword, replicate: setPassword},
	"timeout":               {changed: recheckIdleClients},
	"tls-auth-clients":      {get: func(s caller) string { return s.tls().AuthClients }},
	"tls-ca-cert-file":      {get: func(s caller) string { return s.tls().CACertFile }},
	"tls-cert-file":         {get: func(s caller) string { return s.tls().CertFile }},
	"tls-key-file":          {get: func(s caller) string { return s.tls().KeyFile }},
	"tls-protocols":         {synonyms: map[string]string{"TLSv1.2 TLSv1.3": "", "TLSv1.3 TLSv1.2": ""}},

	system.MaxMemoryPolicy:      {get: func(s caller) string { return s.shared.Evictor.Policy() }},
	system.NotifyKeyspaceEvents: {get: func(s caller) string { return s.shared.Machine.NotifyClasses().String() }, encode: encodeClasses},
}

// checkAppendOnly rejects a change on a node that keeps Redis's files, because the node decides at
// its start whether it leaves an AOF.
func checkAppendOnly(s caller, canonical string) (string, error) {
	if s.srv.Files != nil && canonical != s.shared.Settings.Get(settings.Find("appendonly")) {
		return "", settings.Error("it cannot be changed while the node keeps Redis's files: restart the node with appendonly " + canonical)
	}
	return canonical, nil
}

// checkMaxClients rejects a limit that exceeds the available file descriptors.
func checkMaxClients(s caller, canonical string) (string, error) {
	if s.srv.RoomFor == nil {
		return canonical, nil
	}
	n, _ := strconv.ParseInt(canonical, 10, 64)
	if available := s.srv.RoomFor(n); available < n {
		return "", settings.Error(fmt.Sprintf("The operating system is not able to handle the specified number of clients, try with %d", available))
	}
	return canonical, nil
}

// checkMinReplicas accepts only as many replicas as a quorum already guarantees.
func checkMinReplicas(s caller, canonical string) (string, error) {
	voters := 0
	for _, m := range s.shared.Machine.Members() {
		if !m.Learner {
			voters++
		}
	}
	if n, _ := strconv.Atoi(canonical); n > voters/2 {
		return "", fmt.Errorf("must be at most %d: a write waits only for a quorum, which is the leader plus %[1]d of the other voters", voters/2)
	}
	return canonical, nil
}

// recheckIdleClients applies a new timeout to the clients that are already idle.
func recheckIdleClients(s caller) {
	for _, c := range s.shared.Clients.All() {
		c.Wake()
	}
}

func encodeClasses(value string) (int64, error) {
	classes, ok := fsm.ParseClasses(value)
	if !ok {
		return 0, settings.Error("Invalid event class character. Use '" + fsm.ClassLetters + "'.")
	}
	return int64(classes), nil
}

// tls returns the TLS settings, or Redis's defaults if TLS is off.
func (s caller) tls() TLSSettings {
	if s.srv.TLS == nil {
		return TLSSettings{AuthClients: "yes"}
	}
	return *s.srv.TLS
}

// getPassword reveals only whether the default user has a password, because only its hash is
// stored.
func getPassword(s caller) string {
	if len(s.shared.Users.Table().Default().Passwords()) == 0 {
		return ""
	}
	return "(hidden)"
}

// setPassword changes the default user's password cluster-wide. As in Redis, authenticated clients
// stay connected.
func setPassword(s caller, value string) error {
	rules := []string{"resetpass", "nopass"}
	if value != "" {
		rules[1] = ">" + value
	}
	return s.setUser(users.Default, rules)
}
