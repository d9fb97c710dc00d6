package config

import (
	"io"
	"strings"
)

// Certs is the configuration of raftkv certs.
type Certs struct {
	Dir      string   `group:"node" required:"" placeholder:"DIR" type:"plain" help:"Output directory; each certificate is written as NAME.crt and NAME.key. An existing ca.crt and ca.key are used for signing; otherwise a new CA is created."`
	NodeIDs  []string `group:"node" name:"node-id" placeholder:"ID" help:"Node IDs to issue certificates for. Each certificate is valid only for its node."`
	Hosts    []string `group:"addresses" name:"host" placeholder:"HOST" help:"Host names and IP addresses at which clients reach these nodes (default: localhost,127.0.0.1,::1; with --renew, the current ones)."`
	Clients  []string `group:"clients" name:"client" placeholder:"NAME" help:"Client names to issue certificates for (client-NAME.crt and .key). Client certificates are accepted on the Redis and HTTP ports, but not on the Raft port."`
	Renew    bool     `group:"tls" xor:"action" help:"Replace the certificates and keys in --dir, or only those named by --node-id and --client."`
	RotateCA bool     `group:"tls" xor:"action" name:"rotate-ca" help:"Create a new CA that signs from now on. ca.crt then contains both CAs."`
	RetireCA bool     `group:"tls" xor:"action" name:"retire-ca" help:"Remove the old CA from ca.crt, once all certificates are renewed."`
	Days     int      `group:"other" default:"365" help:"Validity of the certificates in days. A new CA is valid for 3650 days."`
	Help     bool     `group:"other" short:"h" help:"Print this help."`
}

const certsDescription = "Generates a CA and TLS certificates for nodes and clients. " +
	"Copy NAME.crt, NAME.key and ca.crt to each node's machine. Keep ca.key elsewhere: anyone who has it can add nodes. Only --renew, --rotate-ca and --retire-ca replace files. See raftkv help security."

// ParseCerts parses the arguments of raftkv certs. Its results are as for ParseInvocation.
func ParseCerts(args []string, out io.Writer) (c *Certs, done bool, err error) {
	c = &Certs{}
	done, err = parseSubcommand(c, subcommand{name: "raftkv certs", description: certsDescription, out: out}, args)
	if err != nil || done {
		return c, done, err
	}
	for _, id := range c.NodeIDs {
		if err := CheckNodeID(id); err != nil {
			return nil, false, Usagef("--node-id: %v", err)
		}
	}
	for _, name := range c.Clients {
		if err := CheckNodeID(name); err != nil { // also used as a file name
			return nil, false, Usagef("--client: %s", strings.Replace(err.Error(), "a node id", "a client's name", 1))
		}
	}
	for _, h := range c.Hosts {
		if !validHost(h) || isWildcard(h) {
			return nil, false, Usagef("--host: %q is not a host name or IP address that clients can connect to", h)
		}
	}
	if c.Days < 1 || c.Days > 3650 {
		return nil, false, Usagef("--days must be between 1 and 3650, not %d", c.Days)
	}
	named := len(c.NodeIDs)+len(c.Clients) > 0
	switch {
	case c.RotateCA || c.RetireCA:
		if named || len(c.Hosts) > 0 {
			return nil, false, Usagef("--rotate-ca and --retire-ca change only the CA: issue certificates in a separate run")
		}
	case c.Renew:
	case named && len(c.Hosts) == 0:
		c.Hosts = []string{"localhost", "127.0.0.1", "::1"}
	case !named:
		return nil, false, Usagef("nothing to generate: use --node-id node1,node2,node3 for node certificates, or --client NAME for a client certificate")
	}
	return c, false, nil
}
