package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/server/settings"
)

// Redis holds what redis-server's directives configure beyond the flags of Config.
type Redis struct {
	// AsServer is set if the node was started like redis-server, and so uses Redis's defaults.
	AsServer bool
	// AsValkey is set if the node was started as valkey-server. The name redis-server proves nothing,
	// because Valkey installs it too.
	AsValkey bool
	// LoadsSearch is set if the replaced server loaded Redis's search module.
	LoadsSearch bool
	// NoRESP, NoHTTP and NoRaft are set for the TCP ports that are not opened.
	NoRESP, NoHTTP, NoRaft bool
	// Listeners, if any, replace the listener on RESPAddr.
	Listeners []redisconf.Listener
	// Users, Renames and Tunables are as in redisconf.Config. Users includes those of ACLFile.
	Users, Renames, Tunables []redisconf.Directive
	// Unused names the directives without effect that are not inert settings, sorted.
	Unused []string
	// Changed names those of Unused that are constant settings with another value than their default.
	Changed []string
	// Translated holds the values given for the settings in the scope settings.Translated, by name.
	Translated map[string]string
	// Reported holds the values of bind, port and tls-port for CONFIG GET, if they select the listeners.
	Reported map[string]string
	// Files locates Redis's files. KeepsFiles is set if the node takes them over and keeps them up to date.
	Files      redisfiles.Layout
	KeepsFiles bool
}

const (
	// soleNodeID names a node that was started like redis-server, without --node-id.
	soleNodeID = "node1"
	// anyLoopbackPort lets the kernel choose a port. It also stands for a port that is not opened.
	anyLoopbackPort = "127.0.0.1:0"
)

// applyRedis completes c with the directives that are not flags and, if the node was started like
// redis-server, with Redis's defaults.
func (c *Config) applyRedis(src *resolver) error {
	r := src.redis
	has := func(name string) bool { return src.rank(name) > fromDefault }
	c.Redis.AsServer = src.asServer || c.DropIn || slices.ContainsFunc([]string{"port", "tls-port", "bind", "dir", "cluster-enabled"}, has)
	alone := !has("node-id") && !has("join") && (c.Redis.AsServer || src.mayBeServer)
	c.Redis.AsServer, c.Redis.AsValkey = c.Redis.AsServer || alone, src.asValkey
	if c.Redis.AsServer && !has("follower-mode") && !strings.EqualFold(r.Value("cluster-enabled"), "yes") {
		c.FollowerMode = "forward"
	}
	if err := c.applyListeners(src, alone || c.DropIn); err != nil {
		return err
	}
	if err := c.applyAnnounce(src); err != nil {
		return err
	}
	if alone && !has("raft-addr") && !has("raft-advertise") {
		c.RaftAddr, c.Redis.NoRaft = anyLoopbackPort, true
	}
	if alone && !has("http-addr") {
		c.HTTPAddr, c.Redis.NoHTTP = anyLoopbackPort, c.Redis.NoRESP
	}
	c.confineHTTP(src)
	c.applyDropIn(src)
	if alone && c.FollowerMode == "forward" { // such a node redirects no client
		c.RESPAdvertise = cmp.Or(c.RESPAdvertise, loopbackForWildcard(c.RESPAddr))
		c.HTTPAdvertise = cmp.Or(c.HTTPAdvertise, loopbackForWildcard(c.HTTPAddr))
	}
	if err := c.applyDir(src, alone); err != nil {
		return Usagef("%v", err)
	}
	c.Redis.LoadsSearch = c.Redis.LoadsSearch || r.LoadsSearch
	c.Redis.Renames, c.Redis.Unused = r.Renames, slices.Sorted(maps.Keys(r.Unused))
	for _, name := range c.Redis.Unused {
		if d := settings.Find(name); d != nil && d.Scope == settings.Constant && name != "replicaof" && !strings.EqualFold(r.Unused[name].Value(), d.Default) {
			c.Redis.Changed = append(c.Redis.Changed, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Tunables)) {
		c.Redis.Tunables = append(c.Redis.Tunables, normalizeTunable(r.Tunables[name]))
	}
	for _, dir := range src.skippedDirs {
		c.warnOfDirectory(dir)
	}
	return c.loadUsers(r.Users, src.skipDirs)
}

// warnOfDirectory reports a directory in the place of a configuration file.
func (c *Config) warnOfDirectory(path string) {
	c.Warnings = append(c.Warnings, path+" is a directory, so as in Redis it counts as an empty file and sets no password: "+
		"Docker mounts an empty directory if the host lacks the file")
}

// applyListeners applies port, tls-port and bind, unless resp-addr takes precedence.
func (c *Config) applyListeners(src *resolver, alone bool) error {
	r, own := src.redis, src.rank("resp-addr")
	for _, name := range []string{"port", "tls-port", "bind"} {
		if d, ok := r.Settings[name]; ok && src.rank(name) <= own {
			r.Unused[name] = d
			delete(r.Settings, name)
		}
	}
	_, hasBind := r.Settings["bind"]
	if !hasBind && r.Value("port") == "" && r.Value("tls-port") == "" && (!alone || own > fromDefault) {
		return nil
	}
	bind, oldPort, err := splitAddress(c.RESPAddr)
	if err != nil {
		return Usagef("--resp-addr: %v", err)
	}
	if hasBind {
		bind = r.Value("bind")
	} else if isWildcard(bind) || alone && own == fromDefault {
		bind = redisconf.DefaultBind
	}
	port, _ := strconv.Atoi(cmp.Or(r.Value("port"), strconv.Itoa(oldPort))) // validated by package redisconf
	tlsPort, _ := strconv.Atoi(r.Value("tls-port"))
	switch {
	case tlsPort != 0 && c.TLSCertFile == "":
		return Usagef("--tls-port: tls-cert-file and tls-key-file are missing")
	case tlsPort != 0 && tlsPort == port:
		return Usagef("--tls-port: port is %d as well: set port 0 to accept only TLS", port)
	case tlsPort == 0 && port != 0 && c.TLSCertFile != "":
		port, tlsPort = 0, port // as with resp-addr, a certificate is never silently unused
		c.Warnings = append(c.Warnings, fmt.Sprintf("port %d accepts only TLS, because tls-cert-file is set and tls-port is not", tlsPort))
	}
	c.Redis.Listeners = redisconf.Listeners(bind, port, tlsPort)
	c.Redis.Reported = map[string]string{"bind": bind, "port": strconv.Itoa(port), "tls-port": strconv.Itoa(tlsPort)}
	if len(c.Redis.Listeners) == 0 {
		if c.RESPAddr, c.Redis.NoRESP = anyLoopbackPort, true; c.UnixSocket == "" {
			return Usagef("the node would not listen for clients: set port, tls-port or unixsocket")
		}
		return nil
	}
	c.RESPAddr = c.Redis.Listeners[0].Addr
	// An advertised address follows the port that it was written for, as in the container image.
	host, advertised, err := splitAddress(c.RESPAdvertise)
	if err == nil && advertised == oldPort && own > fromDefault && src.rank("resp-advertise") <= own {
		c.RESPAdvertise = net.JoinHostPort(host, strconv.Itoa(cmp.Or(tlsPort, port)))
	}
	return nil
}

// loopbackForWildcard returns the loopback address that reaches a wildcard listener, or "" for any
// other listener.
func loopbackForWildcard(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	switch {
	case err != nil || !isWildcard(host):
		return ""
	case host == "::":
		return net.JoinHostPort("::1", port)
	}
	return net.JoinHostPort("127.0.0.1", port)
}

// applyDir chooses the data directory unless data-dir takes precedence, and names a node that is
// alone.
func (c *Config) applyDir(src *resolver, alone bool) (err error) {
	r, own := src.redis, src.rank("data-dir")
	configured := c.DataDir
	choose := r.HasDir() && src.rank("dir") > own || (alone || c.RedisFiles == "yes") && own == fromDefault
	if c.Redis.Files = c.redisLayout(r); choose {
		_, port, _ := splitAddress(c.RESPAddr) // checked later
		if r.HasDir() && isDataDir(r.Value("dir")) {
			c.DataDir = r.Value("dir")
		} else if c.DataDir, err = r.DataDir(port); err != nil {
			return err
		}
		c.followRedisFiles(r)
	}
	if alone {
		id, _ := datadir.ReadIdentity(filepath.Join(c.DataDir, datadir.IdentityFile)) // opening the directory reports any damage
		c.NodeID = cmp.Or(id.NodeID, soleNodeID)
	}
	if choose || own == fromDefault || c.Redis.AsServer && own == fromYAML { // the container image sets data-dir in YAML
		c.warnOfOtherData(configured)
	}
	return c.applyRedisFiles(r, choose)
}

// warnOfOtherData warns if the node starts empty although slightly different arguments would select
// a directory with data. configured is the value of data-dir, which dir may have overridden.
func (c *Config) warnOfOtherData(configured string) {
	dir := c.dataDirOrDefault()
	if isDataDir(dir) {
		return
	}
	others := slices.Concat([]string{cmp.Or(configured, defaultDataDir(c.NodeID))}, redisconf.DataDirsIn(filepath.Dir(dir)), redisconf.DataDirsIn("."))
	slices.Sort(others)
	others = slices.DeleteFunc(slices.Compact(others), func(other string) bool { return !isDataDir(other) })
	if len(others) > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("starting empty in %s; to use the data in %s instead, pass --data-dir", dir, strings.Join(others, " or ")))
	}
}

// isDataDir reports whether a node has used dir before.
func isDataDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, datadir.IdentityFile))
	return err == nil || errors.Is(err, fs.ErrPermission) // opening the directory reports the latter
}

// normalizeTunable rewrites a size in the units that CONFIG SET understands.
func normalizeTunable(d redisconf.Directive) redisconf.Directive {
	if settings.Find(d.Name).Kind == settings.Size {
		d.Args = []string{plainSize(d.Value())}
	}
	return d
}

// loadUsers collects the users of the directives and of the ACL file. If skipDir is set, a directory in place of the
// ACL file counts as an empty file; see redisconf.Reader.SkipDirs.
func (c *Config) loadUsers(users []redisconf.Directive, skipDir bool) error {
	if c.ACLFile != "" {
		more, err := redisconf.ReadUsers(c.ACLFile)
		switch {
		case skipDir && errors.Is(err, syscall.EISDIR):
			c.warnOfDirectory(c.ACLFile)
		case err != nil:
			return Usagef("--aclfile: %v", err)
		case len(more) == 0:
			c.Warnings = append(c.Warnings, "aclfile "+c.ACLFile+" defines no users")
		}
		users = append(users, more...)
	}
	if err := checkUserPasswords(users); err != nil {
		return err
	}
	for _, d := range users {
		if d.File != "" && slices.ContainsFunc(d.Args[1:], func(rule string) bool { return strings.HasPrefix(rule, ">") }) {
			c.addSecretFile(d.File)
		}
	}
	if c.Redis.Users = users; c.definesDefaultPassword() && c.RequirePass != "" {
		c.Warnings = append(c.Warnings, "requirepass is ignored, as in Redis, because the configuration defines the default user")
	}
	return nil
}

// ReadACLFile reads the users of the ACL file again, with the checks of a start.
func (c *Config) ReadACLFile() ([]redisconf.Directive, error) {
	users, err := redisconf.ReadUsers(c.ACLFile)
	return users, cmp.Or(err, checkUserPasswords(users))
}

func checkUserPasswords(users []redisconf.Directive) error {
	for _, d := range users {
		for _, rule := range d.Args[1:] {
			if password, ok := strings.CutPrefix(rule, ">"); ok && isPlaceholder(password) {
				return Usagef("%s: user %q: the password %s; if it is meant literally, write # and its SHA-256 hash", d.Source(), d.Args[0], looksLikeVariable)
			}
		}
	}
	return nil
}

func (c *Config) definesDefaultUser() bool {
	return slices.ContainsFunc(c.Redis.Users, func(d redisconf.Directive) bool { return d.Args[0] == "default" })
}

// definesDefaultPassword reports whether the configuration defines the default user, and does not leave it with nopass.
func (c *Config) definesDefaultPassword() bool {
	i := slices.IndexFunc(c.Redis.Users, func(d redisconf.Directive) bool { return d.Args[0] == "default" })
	if i < 0 {
		return false
	}
	for _, rule := range slices.Backward(c.Redis.Users[i].Args[1:]) {
		switch rule = strings.ToLower(rule); {
		case rule == "nopass":
			return false
		case rule == "reset", rule == "resetpass", strings.HasPrefix(rule, ">"), strings.HasPrefix(rule, "#"):
			return true
		}
	}
	return true
}
