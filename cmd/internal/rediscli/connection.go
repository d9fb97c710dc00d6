package rediscli

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/resp"
)

// maxRedirects limits the redirections that -c follows for one command.
const maxRedirects = 16

// cliError is an error in redis-cli's words, which scripts may match.
type cliError string

func (e cliError) Error() string { return string(e) }

const (
	errClosed        cliError = "Error: Server closed the connection"
	errUnknownOption cliError = "Unrecognized option or bad number of args for"
)

// errReported is a failure that has already been printed.
var errReported = errors.New("failed")

// connection has no timeouts, because commands may block.
type connection struct {
	net.Conn
	in *bufio.Reader
}

// connect opens the connection, unless it is open. Like redis-cli, it only reports a rejected
// password, so that a health check with a password also passes on a server without one.
func (c *client) connect() error {
	if c.conn != nil {
		return nil
	}
	socket, err := c.dial()
	if err != nil {
		_, addr := c.address()
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			err = errors.New(strings.ToUpper(errno.Error()[:1]) + errno.Error()[1:]) // as strerror spells it
		}
		return cliError(fmt.Sprintf("Could not connect to Redis at %s: %v", addr, err))
	}
	c.conn = &connection{socket, bufio.NewReader(socket)}
	for _, command := range c.handshake() {
		reply, err := c.roundTrip(command...)
		switch {
		case err != nil:
			return err
		case reply.Err() != nil && command[0] == "AUTH":
			fmt.Fprintf(c.Stderr, "AUTH failed: %s\n", reply.Str)
		case reply.Err() != nil: // the command must not run in another database
			c.disconnect()
			return fmt.Errorf("%s failed: %w", strings.Join(command, " "), reply.Err())
		}
	}
	return nil
}

// handshake returns the commands that prepare a new connection.
func (o *options) handshake() (commands [][]string) {
	if o.password != "" && o.user != "" {
		commands = append(commands, []string{"AUTH", o.user, o.password})
	} else if o.password != "" {
		commands = append(commands, []string{"AUTH", o.password})
	}
	if o.db != "" && o.db != "0" {
		commands = append(commands, []string{"SELECT", o.db})
	}
	if o.resp3 {
		commands = append(commands, []string{"HELLO", "3"})
	}
	return commands
}

func (o *options) dial() (net.Conn, error) {
	dialer := &net.Dialer{Timeout: o.timeout}
	network, addr := o.address()
	if !o.tls {
		return dialer.Dial(network, addr)
	}
	config, err := o.tlsConfig()
	if err != nil {
		return nil, err
	}
	return tls.DialWithDialer(dialer, network, addr, config)
}

// tlsConfig verifies the server's chain but, like redis-cli, not its name. Health checks connect to
// 127.0.0.1, which certificates rarely cover.
func (o *options) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{ServerName: o.sni, InsecureSkipVerify: true}
	if o.cert != "" || o.key != "" {
		pair, err := tls.LoadX509KeyPair(o.cert, cmp.Or(o.key, o.cert))
		if err != nil {
			return nil, fmt.Errorf("invalid client certificate: %v", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if o.insecure {
		return config, nil
	}
	var roots *x509.CertPool // nil means the system's
	if o.caCert != "" {
		text, err := os.ReadFile(o.caCert)
		if roots = x509.NewCertPool(); err != nil || !roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("cannot read a CA certificate from %s", o.caCert)
		}
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chain := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, certificate := range state.PeerCertificates[1:] { // crypto/tls rejects an empty chain
			chain.Intermediates.AddCert(certificate)
		}
		_, err := state.PeerCertificates[0].Verify(chain)
		return err
	}
	return config, nil
}

func (c *client) disconnect() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// do runs a command, and follows redirections with -c. An error reply is not an error.
func (c *client) do(command ...string) (reply resp.Value, err error) {
	for hops, asking := 0, false; ; hops++ {
		if err = c.connect(); err == nil && asking {
			_, err = c.roundTrip("ASKING")
		}
		if err == nil {
			reply, err = c.roundTrip(command...)
		}
		if err != nil || reply.Err() == nil || !c.followRedirects || hops == maxRedirects {
			return reply, err
		}
		words := strings.Fields(reply.Text())
		if len(words) != 3 || words[0] != "MOVED" && words[0] != "ASK" {
			return reply, nil
		}
		colon := strings.LastIndexByte(words[2], ':') // Redis omits the brackets around IPv6 addresses
		c.host, c.port, c.socket = cmp.Or(strings.Trim(words[2][:max(colon, 0)], "[]"), c.host), words[2][colon+1:], ""
		asking = words[0] == "ASK"
		c.disconnect()
	}
}

func (c *client) roundTrip(command ...string) (resp.Value, error) {
	if err := c.send(command...); err != nil {
		return resp.Value{}, err
	}
	for {
		reply, err := c.receive()
		if reply.Kind != resp.KindPush || strings.HasSuffix(strings.ToLower(command[0]), "subscribe") {
			return reply, err
		}
	}
}

func (c *client) send(command ...string) error {
	request := fmt.Appendf(nil, "*%d\r\n", len(command))
	for _, arg := range command {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_, err := c.conn.Write(request)
	return c.checkIO(err)
}

func (c *client) receive() (resp.Value, error) {
	reply, err := resp.NewReader(c.conn.in).Read()
	return reply, c.checkIO(err)
}

// checkIO closes the connection after an I/O error.
func (c *client) checkIO(err error) error {
	if err != nil {
		c.disconnect()
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		return errClosed
	}
	return err
}
