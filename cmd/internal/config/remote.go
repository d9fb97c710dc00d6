package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Remote holds the flags that a subcommand uses to connect to a running cluster.
type Remote struct {
	Node string `group:"addresses" placeholder:"URL" type:"plain" help:"Any node of the cluster: HOST:PORT, redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS (default: 127.0.0.1:6379). The password can also be set in REDISCLI_AUTH, which other local users cannot read."`
	ClientTLS
	ConfigFile string `group:"addresses" name:"config" placeholder:"FILE" type:"plain" help:"A node's YAML file or redis.conf. With the node's environment variables, it supplies the address, password and certificates that are not given otherwise."`
}

// ClientTLS holds a client's TLS files. The flag names match redis-cli.
type ClientTLS struct {
	CACert    string `group:"addresses" name:"cacert" placeholder:"FILE" type:"plain" help:"CA certificates (PEM) for verifying the server (default: the system roots). Setting it enables TLS."`
	CACertDir string `group:"addresses" name:"cacertdir" placeholder:"DIR" type:"plain" help:"Like --cacert, for a directory that openssl rehash has prepared."`
	Cert      string `group:"addresses" placeholder:"FILE" type:"plain" help:"Client certificate (PEM), if the server requires one."`
	Key       string `group:"addresses" placeholder:"FILE" type:"plain" help:"Private key of --cert (PEM)."`
	// KeyPass is the password of a node's key, if Key comes from the node's configuration.
	KeyPass Secret `kong:"-"`
}

// Access describes how to connect to a node from its own machine.
type Access struct {
	Network, Addr string // tcp and HOST:PORT, or unix and a path
	// Advertised is the host under which clients know the node, which its certificate should cover.
	Advertised string
	ServerCert string // the file with the node's certificate
	Password   Secret
	UseTLS     bool
	ClientTLS
}

// ReadAccess derives an Access from a node's environment and its config file. path may be empty. The
// settings need not be complete, since the node may get others from its command line. Password files
// are read only if needPassword is set.
func ReadAccess(path string, environ []string, needPassword bool) (Access, error) {
	c, src := &Config{}, newResolver(environ)
	parser, err := c.readSettings(path, src)
	if err != nil {
		return Access{}, err
	}
	if err := c.applyListeners(src, false); err != nil {
		return Access{}, src.withOrigin(err)
	}
	a := Access{Network: "unix", Addr: c.UnixSocket}
	if !c.Redis.NoRESP {
		if _, _, err := splitAddress(c.RESPAddr); err != nil {
			return Access{}, src.withOrigin(Usagef("--resp-addr: %v", err))
		}
		a.Network, a.Addr = "tcp", cmp.Or(loopbackForWildcard(c.RESPAddr), c.RESPAddr)
		a.Advertised, _, _ = net.SplitHostPort(c.RESPAdvertise) // empty if it is not set
		a.UseTLS = c.TLSCertFile != ""
	}
	if a.UseTLS {
		a.CACert, a.CACertDir, a.ServerCert = c.TLSCACertFile, c.TLSCACertDir, c.TLSCertFile
	}
	if a.UseTLS && c.TLSAuthClients == "yes" {
		if err := c.readSecrets(src, onlyFlag(parser.Model.Flags, "tls-key-file-pass")); err != nil {
			return a, src.withOrigin(err)
		}
		a.Cert, a.Key, a.KeyPass = c.TLSCertFile, c.TLSKeyFile, c.TLSKeyFilePass
	}
	if needPassword {
		a.Password, err = c.defaultPassword(src, parser.Model.Flags)
	}
	return a, src.withOrigin(err)
}

// readSettings fills in c from src and the config file at path, if any, without validating it.
func (c *Config) readSettings(path string, src *resolver) (*kong.Kong, error) {
	parser, err := kong.New(c, append(parserOptions("raftkv", "", io.Discard), kong.Resolvers(src))...)
	if err != nil {
		return nil, err
	}
	var args []string
	if path != "" {
		args = []string{"--config=" + path}
	}
	if _, err := parser.Parse(args); err != nil {
		return nil, src.explain(err)
	}
	return parser, nil
}

// peekSettings returns the settings in a node's config file, or none if path is not a regular file.
func peekSettings(path string) (*Config, error) {
	node := &Config{}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return node, nil // ReadAccess reports an error, and a pipe can be read only once
	}
	_, err := node.readSettings(path, newResolver(nil))
	return node, err
}

// checkConfigFile rejects a path that peekSettings would ignore, for a subcommand that does not call ReadAccess.
func checkConfigFile(path string) error {
	if info, err := os.Stat(path); path != "" && (err != nil || !info.Mode().IsRegular()) {
		return Usagef("--config %s: specify a node's YAML file or redis.conf, as a regular file", path)
	}
	return nil
}

// defaultPassword returns the default user's password, or "" if there is none or only its hash.
func (c *Config) defaultPassword(src *resolver, flags []*kong.Flag) (Secret, error) {
	flags = onlyFlag(flags, "requirepass")
	if err := cmp.Or(c.readSecrets(src, flags), c.trimSecrets(), c.loadUsers(src.redis.Users, src.skipDirs)); err != nil {
		return "", err
	}
	password := c.RequirePass
	for _, d := range c.Redis.Users {
		if d.Args[0] != "default" {
			continue
		}
		// The definition overrides requirepass. After CONFIG REWRITE, it holds the hash of requirepass.
		password = ""
		if slices.Contains(d.Args[1:], fmt.Sprintf("#%x", sha256.Sum256([]byte(c.RequirePass)))) {
			password = c.RequirePass
		}
		for _, rule := range d.Args[1:] {
			if text, ok := strings.CutPrefix(rule, ">"); ok {
				password = Secret(text)
			}
		}
	}
	return password, nil
}

func onlyFlag(flags []*kong.Flag, name string) []*kong.Flag {
	return slices.DeleteFunc(slices.Clone(flags), func(f *kong.Flag) bool { return f.Name != name })
}
