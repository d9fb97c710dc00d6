package bitnami

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
	"github.com/raftkv/raftkv/resp/request"
)

const (
	source     = "Bitnami's image"
	defaultUID = 1001
)

// documented lists the suffixes of the images' variables. Each also has a form with _FILE, which names a file
// with the value.
var documented = strings.Fields(`ACLFILE ALLOW_REMOTE_CONNECTIONS AOF_ENABLED DATABASE DATA_DIR DISABLE_COMMANDS EXTRA_FLAGS
	IO_THREADS IO_THREADS_DO_READS MASTER_HOST MASTER_PASSWORD MASTER_PORT_NUMBER OVERRIDES_FILE PASSWORD PORT_NUMBER
	PRIMARY_HOST PRIMARY_PASSWORD PRIMARY_PORT_NUMBER RDB_POLICY RDB_POLICY_DISABLED REPLICATION_MODE REPLICA_IP REPLICA_PORT
	SENTINEL_HOST SENTINEL_MASTER_NAME SENTINEL_PASSWORD SENTINEL_PORT_NUMBER SENTINEL_PRIMARY_NAME
	TLS_AUTH_CLIENTS TLS_CA_DIR TLS_CA_FILE TLS_CERT_FILE TLS_DH_PARAMS_FILE TLS_ENABLED TLS_KEY_FILE TLS_KEY_FILE_PASS
	TLS_PORT TLS_PORT_NUMBER`)

// ofOtherImages lists the suffixes that mark Bitnami's cluster and Sentinel images.
var ofOtherImages = strings.Fields("NODES CLUSTER_CREATOR MASTER_SET PRIMARY_SET SENTINEL_QUORUM")

// UserFor returns the account for the data in one of DataDirs, or nil for any other directory. The files keep their
// owner, because Bitnami's images cannot change it on the way back.
func UserFor(c *container.Container, dir string) *container.User {
	if !slices.Contains(DataDirs(), dir) {
		return nil
	}
	return userFor(c, dir)
}

func userFor(c *container.Container, dir string) *container.User {
	return &container.User{UID: cmp.Or(c.DataOwner(dir), defaultUID)}
}

// planner holds the variables, and tracks which have taken effect.
type planner struct {
	container.Plan
	product
	c      *container.Container
	values map[string]string // by name; the content of a _FILE variable's file overrides the variable
	used   map[string]bool
}

// Plan returns the settings of the images' run.sh.
func Plan(c *container.Container) (*container.Plan, error) {
	p := &planner{product: productOf(c), c: c, values: map[string]string{}, used: map[string]bool{}}
	if p.Args, p.IsValkey = c.Args, p.product == valkey; p.IsValkey {
		p.Args = c.OwnArgs()
	}
	if err := cmp.Or(p.readVariables(), p.checkRole()); err != nil {
		return nil, err
	}
	p.setDir()
	p.Set(source, "protected-mode", "yes")
	if c.HasFile(p.mountedConf()) { // a mounted configuration file replaces the variables
		p.Set(source, "include", p.mountedConf())
	} else if err := p.setVariables(); err != nil {
		return nil, err
	}
	p.Set(source, "daemonize", "no")
	err := p.SetFlags(p.variable("EXTRA_FLAGS"), p.get("EXTRA_FLAGS"))
	p.noteUnused()
	return &p.Plan, err
}

func (p *planner) readVariables() error {
	names := []string{allowEmpty, "DISABLE_COMMANDS"} // the latter is from early releases
	for _, suffix := range documented {
		names = append(names, p.variable(suffix))
	}
	for _, name := range names {
		value := p.c.Env[name]
		if p.c.Env[name+"_FILE"] != "" {
			var err error
			if value, err = p.c.ReadValue(name + "_FILE"); err != nil {
				return err
			}
		}
		if value != "" {
			p.values[name] = value
		}
	}
	return nil
}

// get returns the value of one of the product's variables.
func (p *planner) get(suffix string) string { return p.getExact(p.variable(suffix)) }

func (p *planner) getExact(name string) string {
	p.used[name] = true
	return p.values[name]
}

// pass sets a directive to the value of a variable, or to fallback. It sets none if both are empty.
func (p *planner) pass(suffix, directive, fallback string) {
	if value := p.get(suffix); value != "" {
		p.Set(p.variable(suffix), directive, value)
	} else if fallback != "" {
		p.Set(source, directive, fallback)
	}
}

func isYes(value string) bool {
	return slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(value))
}

// checkRole refuses everything but a single master.
func (p *planner) checkRole() error {
	if mode := p.get("REPLICATION_MODE"); mode != "" && mode != "master" && mode != "primary" {
		return fmt.Errorf("%s: %.32q is not supported, because a node cannot follow another server: "+
			"keep the original image for a replica, or add nodes with RAFTKV_JOIN", p.variable("REPLICATION_MODE"), mode)
	}
	for _, suffix := range ofOtherImages {
		if name := p.variable(suffix); p.c.Env[name] != "" {
			return fmt.Errorf("%s: Bitnami's cluster and Sentinel images cannot be replaced in place: "+
				"start a new cluster and copy the data with raftkv import", name)
		}
	}
	return nil
}

// setDir chooses the data directory. The images document DATA_DIR, but write to their default directory
// whatever its value, so the variable yields to a volume there.
func (p *planner) setDir() {
	c, named := p.c, p.values[p.variable("DATA_DIR")]
	switch {
	case c.HoldsData(p.dataDir()), c.IsMounted(p.dataDir()) && (named == "" || !c.HoldsData(named)):
		p.Dir = p.dataDir()
	case named != "":
		p.Dir = named
	default: // Bitnami's directory would vanish with the container
		p.Dir = container.DataDir
	}
	p.used[p.variable("DATA_DIR")] = p.Dir == named
	if p.Dir == container.DataDir {
		p.Marker = marker
	}
	p.User = userFor(c, p.Dir)
	p.Set(source, "dir", p.Dir)
}

// setVariables applies the variables on top of the image's own configuration file, which a mount may replace.
func (p *planner) setVariables() error {
	var conf string
	if p.c.Exists(p.ownConf()) {
		conf, _ = p.c.ReadFile(p.ownConf()) // the directive reports the error
		p.Set(source, "include", p.ownConf())
	}
	if err := cmp.Or(p.setLogin(), p.setPorts()); err != nil {
		return err
	}
	p.pass("AOF_ENABLED", "appendonly", "yes")
	if policy := strings.Fields(strings.ReplaceAll(p.get("RDB_POLICY"), "#", " ")); len(policy) > 0 {
		p.Set(p.variable("RDB_POLICY"), "save", policy...)
	} else if isYes(p.get("RDB_POLICY_DISABLED")) {
		p.Set(p.variable("RDB_POLICY_DISABLED"), "save", "")
	}
	p.pass("IO_THREADS", "io-threads", "")
	p.pass("IO_THREADS_DO_READS", "io-threads-do-reads", "")
	p.disableCommands(conf)
	overrides := cmp.Or(p.values[p.variable("OVERRIDES_FILE")], p.overrides())
	if p.c.Exists(overrides) {
		p.pass("OVERRIDES_FILE", "include", overrides)
	}
	return nil
}

func (p *planner) setLogin() error {
	// The images write the value into a configuration file, without control characters and unquoted.
	password := strings.NewReplacer("\t", "", "\n", "", "\r", "").Replace(p.get("PASSWORD"))
	if words, ok := request.SplitArgs([]byte(password)); ok && len(words) == 1 {
		password = string(words[0])
	}
	mayBeOpen := isYes(p.getExact(allowEmpty))
	if password != "" {
		p.Set(p.variable("PASSWORD"), "requirepass", password)
	} else if !mayBeOpen && p.c.FirstSet("RAFTKV_REQUIREPASS", "RAFTKV_REQUIREPASS_FILE") == "" {
		return fmt.Errorf("%s is empty or not set: set it, or set %s=yes", p.variable("PASSWORD"), allowEmpty)
	}
	if mayBeOpen {
		p.Set(allowEmpty, "protected-mode", "no")
	}
	p.pass("ACLFILE", "aclfile", "")
	return nil
}

func (p *planner) setPorts() error {
	const defaultPort = "6379"
	if !isYes(cmp.Or(p.get("ALLOW_REMOTE_CONNECTIONS"), "yes")) {
		p.Set(p.variable("ALLOW_REMOTE_CONNECTIONS"), "bind", "127.0.0.1", "-::1")
	} else {
		p.Set(source, "bind", "*", "-::*")
	}
	p.pass("PORT_NUMBER", "port", defaultPort)
	if !isYes(p.get("TLS_ENABLED")) {
		return nil
	}
	if p.get("TLS_CERT_FILE") == "" || p.get("TLS_KEY_FILE") == "" || p.get("TLS_CA_FILE") == "" && p.get("TLS_CA_DIR") == "" {
		return fmt.Errorf("%s needs %s, %s, and %s or %s", p.variable("TLS_ENABLED"),
			p.variable("TLS_CERT_FILE"), p.variable("TLS_KEY_FILE"), p.variable("TLS_CA_FILE"), p.variable("TLS_CA_DIR"))
	}
	tlsPort := cmp.Or(p.get("TLS_PORT_NUMBER"), p.get("TLS_PORT"), defaultPort)
	if tlsPort == defaultPort && cmp.Or(p.get("PORT_NUMBER"), defaultPort) == defaultPort {
		p.Set(p.variable("TLS_ENABLED"), "port", "0")
	}
	p.Set(p.variable("TLS_PORT_NUMBER"), "tls-port", tlsPort)
	p.pass("TLS_CERT_FILE", "tls-cert-file", "")
	p.pass("TLS_KEY_FILE", "tls-key-file", "")
	p.pass("TLS_KEY_FILE_PASS", "tls-key-file-pass", "")
	p.pass("TLS_DH_PARAMS_FILE", "tls-dh-params-file", "")
	p.pass("TLS_AUTH_CLIENTS", "tls-auth-clients", "yes")
	if p.get("TLS_CA_FILE") != "" {
		p.pass("TLS_CA_FILE", "tls-ca-cert-file", "")
	} else {
		p.pass("TLS_CA_DIR", "tls-ca-cert-dir", "")
	}
	return nil
}

var disablingLine = regexp.MustCompile(`(?m)^\s*rename-command\s+(\S+)\s+""\s*$`)

// disableCommands disables each listed command once. conf is the image's own file, to which Bitnami's image has
// appended the same commands if it is mounted.
func (p *planner) disableCommands(conf string) {
	done := map[string]bool{}
	for _, m := range disablingLine.FindAllStringSubmatch(conf, -1) {
		done[strings.ToUpper(m[1])] = true
	}
	for _, variable := range []string{p.variable("DISABLE_COMMANDS"), "DISABLE_COMMANDS"} {
		for _, name := range strings.Fields(strings.ToUpper(strings.ReplaceAll(p.getExact(variable), ",", " "))) {
			if !done[name] {
				done[name] = true
				p.Set(variable, "rename-command", name, "")
			}
		}
	}
}

// noteUnused names the variables that are set and have no effect, such as those for a replica.
func (p *planner) noteUnused() {
	unused := slices.DeleteFunc(slices.Sorted(maps.Keys(p.values)), func(name string) bool { return p.used[name] })
	if len(unused) == 0 {
		return
	}
	why := "with these settings"
	if p.c.HasFile(p.mountedConf()) {
		why = "because " + p.mountedConf() + " exists"
	}
	p.Notes = append(p.Notes, "as in Bitnami's image, these variables have no effect "+why+": "+strings.Join(unused, ", "))
}
