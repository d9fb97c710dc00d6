package config

import (
	"io"
	"net"
	"time"

	"github.com/alecthomas/kong"
)

// Health is the configuration of raftkv health.
type Health struct {
	Ready          bool          `group:"node" help:"Ask whether the node can answer reads now, like /readyz."`
	Voter          bool          `group:"node" help:"Ask whether it can, and has a vote too, like /readyz?voter."`
	SafeToStop     bool          `group:"node" help:"Ask whether the cluster keeps its quorum if this node stops now, like /safe-to-stop. Exit status 4 means no, and waiting will not help: the cluster has fewer than three voters or no quorum, or the node runs a release without this check."`
	Wait           time.Duration `group:"node" placeholder:"DURATION" help:"Keep asking for up to this long, until the answer is yes."`
	HTTPAddr       string        `group:"addresses" name:"http-addr" default:"127.0.0.1:8080" help:"Address on which the node listens for HTTP."`
	TLSCertFile    string        `group:"tls" name:"tls-cert-file" placeholder:"FILE" type:"plain" help:"The node's certificate, or a client's. With it, the node is asked over TLS."`
	TLSKeyFile     string        `group:"tls" name:"tls-key-file" placeholder:"FILE" type:"plain" help:"Private key of --tls-cert-file."`
	TLSAuthClients string        `group:"tls" name:"tls-auth-clients" enum:"yes,no,optional" default:"yes" help:"Whether the node wants a certificate from its clients. It is shown only with yes."`
	ConfigFile     string        `group:"other" name:"config" placeholder:"FILE" type:"plain" help:"The node's settings file. The address and the certificate are read from it, or from the node's environment variables."`
	Help           bool          `group:"other" short:"h" help:"Print this help."`
}

const healthDescription = "Asks the node on this machine whether it is alive. A node that loads its data, or has no majority, is alive: " +
	"a restart would not help it. No password is needed. Exit status: 0 for yes, 1 for no, 2 if the command line is wrong."

// ParseHealth parses the arguments of raftkv health, taking defaults from the node's environment
// and config file. A wildcard HTTPAddr is replaced by the loopback address. Its results are as for
// Parse.
func ParseHealth(args, environ []string, out io.Writer) (h *Health, done bool, err error) {
	node, err := kong.New(&Config{}, parserOptions("raftkv", description, out)...)
	if err != nil {
		return nil, false, err
	}
	h = &Health{}
	settings := newResolver(environ)
	settings.nodeFlags = node.Model.Flags
	done, err = parseSubcommand(h, subcommand{"raftkv health", healthDescription, out, settings}, args)
	if err == nil && !done {
		err = settings.withOrigin(h.check())
	}
	return h, done, err
}

func (h *Health) check() error {
	host, port, err := splitAddress(h.HTTPAddr)
	switch {
	case err != nil:
		return Usagef("--http-addr: %v", err)
	case port == 0:
		return Usagef("--http-addr: port 0 lets the system choose: name the port that the node has logged")
	case h.SafeToStop && (h.Ready || h.Voter):
		return Usagef("--safe-to-stop is a question of its own: leave out --ready and --voter")
	case h.Wait < 0:
		return Usagef("--wait must not be negative, not %s", h.Wait)
	}
	if isWildcard(host) { // Go's [::] listeners also accept IPv4
		_, number, _ := net.SplitHostPort(h.HTTPAddr)
		h.HTTPAddr = net.JoinHostPort("127.0.0.1", number)
	}
	return (&TLSPaths{TLSCertFile: h.TLSCertFile, TLSKeyFile: h.TLSKeyFile}).checkPairs()
}
