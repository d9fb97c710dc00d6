package commands

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
)

// parameter is a name that CONFIG knows. It is read-only if only get is set.
type parameter struct {
	name string
	get  func(s caller) string
	// check validates a new value and returns a function that applies it on this node.
	check func(s caller, value string) (apply func(), err error)
	// replicate is an alternative to check that changes the setting on all nodes.
	replicate func(s caller, value string) error
	// parseShared is an alternative to check that parses a new value for a cluster-wide setting.
	// If check is set too, it applies while the cluster version is below sharedFrom.
	parseShared func(value string) (system.Value, error)
	sharedFrom  uint64
	fixed       bool // check accepts only this node's current value, or nothing
	perNode     bool // nodes are meant to differ, so even a standalone port changes only its own node
}

// parameters lists the declared settings and the derived parameters, sorted by name.
var parameters = allParameters()

func allParameters() []parameter {
	all := derivedParameters()
	for _, d := range settings.All() {
		p := declaredParameter(d)
		for _, p.name = range d.Names() {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b parameter) int { return strings.Compare(a.name, b.name) })
	return all
}

// declaredParameter returns the parameter for a setting, without a name.
func declaredParameter(d *settings.Setting) parameter {
	h := settingHooks[d.Name]
	p := parameter{get: func(s caller) string { return s.shared.Settings.Get(d) }}
	switch d.Scope {
	case settings.Node, settings.PerNode:
		p.check, p.perNode = nodeCheck(d, h), d.Scope == settings.PerNode
	case settings.Cluster:
		p = sharedParameter(d, h)
	case settings.ACL:
		p.replicate = h.replicate
	case settings.Translated:
		p.check, p.fixed = translatedCheck(d, h), true
	case settings.Inert:
		p.check = func(s caller, value string) (func(), error) {
			canonical, err := d.Parse(value)
			if err == nil && h.check != nil {
				canonical, err = h.check(s, canonical)
			}
			return func() { s.shared.Settings.SetInert(d, canonical, s.shared.Log) }, err
		}
	}
	if h.get != nil {
		p.get = h.get
	}
	if d.MutableInRedis {
		p = startupOnly(d.Name, "--"+d.FlagName(), p.get)
		check := p.check
		p.check = func(s caller, value string) (func(), error) { return check(s, h.meaning(value)) }
	}
	return p
}

// nodeCheck returns the check function of a setting whose value belongs to the node.
func nodeCheck(d *settings.Setting, h settingHook) func(caller, string) (func(), error) {
	return func(s caller, value string) (func(), error) {
		canonical, err := d.Parse(value)
		if err == nil && h.check != nil {
			canonical, err = h.check(s, canonical)
		}
		return func() {
			s.srv.settingMu.Lock()
			defer s.srv.settingMu.Unlock()
			s.shared.Settings.Set(d, canonical)
			if h.changed != nil {
				h.changed(s)
			}
		}, err
	}
}

// translatedCheck returns the check function of a translated setting. It accepts only the values
// that mean the same as the current one.
func translatedCheck(d *settings.Setting, h settingHook) func(caller, string) (func(), error) {
	return func(s caller, value string) (func(), error) {
		canonical, err := d.Parse(value)
		if err == nil && h.meaning(canonical) != h.meaning(s.shared.Settings.Get(d)) {
			err = errNeedsRestart("--" + d.Name)
		}
		return func() { s.shared.Settings.Set(d, canonical) }, err
	}
}

func errNeedsRestart(flag string) error {
	return fmt.Errorf("it cannot be changed while the node runs: start the node with %s", flag)
}

// derivedParameters returns the parameters that have no value of their own, but describe the node
// in Redis's terms.
func derivedParameters() []parameter {
	hasTLS := func(s caller) string { return yesNo(s.srv.TLS != nil) }
	return []parameter{
		startupOnly("bind", "--resp-addr", caller.bind),
		{name: "cluster-enabled", get: func(s caller) string { return yesNo(s.Port().Mode == session.Cluster) }},
		{name: "dbfilename", get: func(caller) string { return DumpFile }, check: rejectProtected, fixed: true},
		{name: "dir", get: func(s caller) string { return s.srv.DataDir }, check: rejectProtected, fixed: true},
		startupOnly("port", "--resp-addr", func(s caller) string { return s.portOf(false) }),
		fixedSearchParameter(searchForegroundLimit),
		fixedSearchParameter(searchUnstableFeatures),
		fixedSearchParameter(searchOnTimeout),
		startupOnly("tls-cluster", "--tls-cert-file", hasTLS),
		startupOnly("tls-port", "--tls-cert-file", func(s caller) string { return s.portOf(true) }),
		startupOnly("tls-replication", "--tls-cert-file", hasTLS),
	}
}

// startupOnly returns a parameter that is mutable in Redis but needs a restart here. Setting it to
// its current value succeeds.
func startupOnly(name, flag string, get func(s caller) string) parameter {
	return parameter{name: name, get: get, fixed: true, check: func(s caller, given string) (func(), error) {
		if !strings.EqualFold(given, get(s)) && !s.reports(name, given) {
			return nil, errNeedsRestart(flag)
		}
		return func() {}, nil
	}}
}

// rejectProtected rejects a change to a protected setting, as Redis does unless
// enable-protected-configs is set.
func rejectProtected(caller, string) (func(), error) {
	return nil, settings.Error("can't set protected config")
}

// portOf returns the TLS port if secure is set, and the plaintext port otherwise. A node listens on
// only one of the two; the other is reported as "0".
func (s caller) portOf(secure bool) string {
	if secure != (s.srv.TLS != nil) {
		return "0"
	}
	return strconv.Itoa(s.srv.Listening().Port)
}

// bind returns the address of the first listener in Redis's notation.
func (s caller) bind() string {
	switch ip := s.srv.Listening().IP; {
	case ip == nil:
		return ""
	case ip.IsUnspecified() && ip.To4() == nil: // Go listens on both address families
		return "* -::*"
	default:
		return ip.String()
	}
}

func findParameter(name []byte) (*parameter, bool) {
	for i := range parameters {
		if strings.EqualFold(parameters[i].name, string(name)) {
			return &parameters[i], true
		}
	}
	return nil, false
}

// matchParameters returns the settings whose names match any of the glob patterns.
func matchParameters(patterns [][]byte) (found []*parameter) {
	for i := range parameters {
		p := &parameters[i]
		if slices.ContainsFunc(patterns, func(pattern []byte) bool {
			return glob.Match(strings.ToLower(string(pattern)), p.name)
		}) {
			found = append(found, p)
		}
	}
	return found
}
