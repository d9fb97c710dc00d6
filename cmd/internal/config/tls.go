package config

import "strings"

// TLS holds the settings for encryption and join authorization. Settings that share a name with a
// Redis setting behave as in Redis, except that a port with a certificate accepts only TLS.
type TLS struct {
	TLSPaths
	TLSAuthClients string `setting:"tls-auth-clients"`
	InsecureRaft   string `group:"tls" enum:"yes,no" default:"no" help:"With yes, allow a non-loopback --raft-addr without TLS. Unless the cluster requires a login, anyone who can reach the Raft port can then join it."`
	JoinPassword   Secret `group:"tls" placeholder:"PASSWORD" help:"Password of a user who may run RAFT.JOIN, with which a new node or group joins a cluster that requires a login. Not needed if --requirepass or --aclfile has such a password."`
	JoinToken      Secret `group:"tls" placeholder:"TOKEN" help:"Single-use token for --join, created by RAFT.TOKEN CREATE on a member. Prefer --join-token-file, the environment or the config file: other local users can see a flag for a moment when the node starts."`
}

// Passwords returns the users' passwords that the configuration has as text.
func (c *Config) Passwords() (all []string) {
	if c.RequirePass != "" {
		all = append(all, string(c.RequirePass))
	}
	for _, d := range c.Redis.Users {
		for _, rule := range d.Args[1:] {
			if text, ok := strings.CutPrefix(rule, ">"); ok {
				all = append(all, text)
			}
		}
	}
	return all
}

// TLSPaths holds the settings that name certificate and key files.
type TLSPaths struct {
	TLSCertFile       string `setting:"tls-cert-file"`
	TLSKeyFile        string `setting:"tls-key-file"`
	TLSKeyFilePass    Secret `setting:"tls-key-file-pass"`
	TLSCACertFile     string `setting:"tls-ca-cert-file"`
	TLSCACertDir      string `setting:"tls-ca-cert-dir"`
	TLSRaftCertFile   string `group:"tls" name:"tls-raft-cert-file" placeholder:"FILE" type:"plain" help:"Separate certificate for the Raft port (default: --tls-cert-file). It must be valid for servers and for clients."`
	TLSRaftKeyFile    string `group:"tls" name:"tls-raft-key-file" placeholder:"FILE" type:"plain" help:"Private key of --tls-raft-cert-file (PEM)."`
	TLSRaftCACertFile string `group:"tls" name:"tls-raft-ca-cert-file" placeholder:"FILE" type:"plain" help:"CA certificates (PEM) for other nodes only (default: --tls-ca-cert-file)."`
}

// TLSFiles holds the paths of a certificate, its key, and the CA bundle and directory for verifying peers,
// and the password of the key.
type TLSFiles struct{ Cert, Key, CA, CADir, KeyPass string }

func (f TLSFiles) hasCA() bool { return f.CA != "" || f.CADir != "" }

// ClientFiles returns the files for the Redis and HTTP ports. ok is false if these ports use
// plaintext.
func (t *TLSPaths) ClientFiles() (f TLSFiles, ok bool) {
	return TLSFiles{Cert: t.TLSCertFile, Key: t.TLSKeyFile, CA: t.TLSCACertFile, CADir: t.TLSCACertDir, KeyPass: string(t.TLSKeyFilePass)}, t.TLSCertFile != ""
}

// RaftFiles returns the files for the Raft port. ok is false if it uses plaintext.
func (t *TLSPaths) RaftFiles() (f TLSFiles, ok bool) {
	f, ok = t.ClientFiles()
	if t.TLSRaftCertFile != "" {
		f.Cert, f.Key, ok = t.TLSRaftCertFile, t.TLSRaftKeyFile, true
	}
	if t.TLSRaftCACertFile != "" {
		f.CA, f.CADir = t.TLSRaftCACertFile, ""
	}
	return f, ok
}

// checkPairs requires each certificate and its key to be set together.
func (t *TLSPaths) checkPairs() error {
	for _, pair := range [][4]string{
		{"--tls-cert-file", t.TLSCertFile, "--tls-key-file", t.TLSKeyFile},
		{"--tls-raft-cert-file", t.TLSRaftCertFile, "--tls-raft-key-file", t.TLSRaftKeyFile},
	} {
		if pair[1] != "" && pair[3] == "" {
			return Usagef("%s is missing: it must name the private key for %s %s", pair[2], pair[0], pair[1])
		}
		if pair[1] == "" && pair[3] != "" {
			return Usagef("%s is missing: it must name the certificate for %s", pair[0], pair[2])
		}
	}
	return nil
}

// checkCA requires the Raft certificate and a CA to be set together.
func (t *TLSPaths) checkCA() error {
	if nodes, ok := t.RaftFiles(); !ok && nodes.hasCA() {
		return Usagef("--tls-cert-file and --tls-key-file are missing: a CA alone does not turn on TLS")
	} else if ok && !nodes.hasCA() {
		return Usagef("--tls-ca-cert-file is missing: it (or --tls-raft-ca-cert-file) is required to verify the other nodes' certificates")
	}
	return nil
}

// checkTLS rejects inconsistent TLS settings, and a non-loopback Raft port without TLS.
func (c *Config) checkTLS() error {
	if err := c.checkPairs(); err != nil {
		return err
	}
	clients, withTLS := c.ClientFiles()
	if withTLS && !clients.hasCA() && c.TLSAuthClients != "no" {
		return Usagef("--tls-ca-cert-file is missing: it is required to verify client certificates; if clients have none, set --tls-auth-clients no")
	}
	if field := c.Values["tls-auth-clients-user"]; field != "" && field != "off" && (!withTLS || c.TLSAuthClients == "no") {
		c.Warnings = append(c.Warnings, "tls-auth-clients-user has no effect, because clients are not asked for certificates")
	}
	switch err := c.checkCA(); {
	case err == nil, c.Redis.NoRaft && withTLS:
	case c.Redis.NoRaft && c.TLSRaftCertFile == "" && c.TLSRaftCACertFile == "": // Redis starts too
		c.Warnings = append(c.Warnings, "TLS is off: a CA has no effect without tls-cert-file and tls-key-file")
	default:
		return err
	}
	for _, name := range []string{"tls-ciphers", "tls-protocols"} {
		if !withTLS && c.Redis.Translated[name] != "" {
			c.Warnings = append(c.Warnings, name+" has no effect, because the client ports do not use TLS")
		}
	}
	if c.InsecureRaft != "yes" && c.RaftIsExposed() {
		return Usagef("--raft-addr %s can be reached from other machines, and without TLS only a password keeps them from joining: set --tls-cert-file, --tls-key-file and --tls-ca-cert-file, or allow it with --insecure-raft yes", c.RaftAddr)
	}
	if c.JoinToken != "" && len(c.Join) == 0 {
		return Usagef("--join is missing: --join-token requires it")
	}
	return nil
}

// RaftFiles is like TLSPaths.RaftFiles, but ok is also false if the Raft port is not opened.
func (c *Config) RaftFiles() (f TLSFiles, ok bool) {
	if c.Redis.NoRaft {
		return TLSFiles{}, false
	}
	return c.TLSPaths.RaftFiles()
}

// RaftIsExposed reports whether other machines can reach the Raft port without TLS.
func (c *Config) RaftIsExposed() bool {
	if _, ok := c.RaftFiles(); ok {
		return false
	}
	host, _, err := splitAddress(c.RaftAddr)
	if err != nil {
		return false
	}
	loopback, err := isLoopback(host)
	return err == nil && !loopback
}
