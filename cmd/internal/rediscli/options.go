package rediscli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const usage = `Usage: redis-cli [OPTIONS] [COMMAND [ARG ...]]

This is RaftKV's subset of redis-cli. Without a command, it reads commands from the standard input.

  -h HOST, -p PORT, -s SOCKET, -u URL   the server (default: 127.0.0.1:6379)
  -a PASSWORD, --pass PASSWORD          the password (default: REDISCLI_AUTH or VALKEYCLI_AUTH)
  --user NAME, --no-auth-warning
  -n DB, -2, -3                         the database and the protocol
  -t SECONDS                            the connection timeout
  --tls, --cacert FILE, --cert FILE, --key FILE, --sni NAME, --insecure
  -c                                    follow MOVED and ASK
  -e                                    exit with 1 on an error reply
  -r COUNT, -i SECONDS                  repeat the command, forever with -1
  -x                                    read the last argument from the standard input
  --raw, --no-raw                       the output format (default: raw, except on a terminal)
  --scan, --pattern PATTERN, --count N  list keys
  --eval FILE [KEY ...] [, ARG ...]     run a Lua script
  --rdb FILE                            download an RDB file; - is the standard output
  --pipe, --pipe-timeout SECONDS        send the standard input as it is, and count the replies
  --help, --version
`

// options holds the command line, without the command.
type options struct {
	host, port, socket     string
	user, password, db     string
	timeout, interval      time.Duration
	tls, insecure          bool
	caCert, cert, key, sni string

	repeat                             int
	resp3, followRedirects             bool
	raw, failOnError, lastFromStdin    bool
	noAuthWarning, help, version, scan bool
	pattern, count, eval, rdb          string

	pipe        bool
	pipeTimeout time.Duration // 0 means none
}

// parse fills in o and returns the command, which starts at the first argument that is not an option.
func (o *options) parse(p Process) (command []string, err error) {
	*o = options{host: "127.0.0.1", port: "6379", repeat: 1, raw: !p.OutputIsTerminal, pattern: "*", count: "10", pipeTimeout: 30 * time.Second}
	args := p.Args
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		if o.setSwitch(args[0]) {
			continue
		}
		if len(args) == 1 && args[0] == "-h" {
			o.help = true
			continue
		}
		err = errUnknownOption
		if len(args) > 1 {
			err = o.set(args[0], args[1])
		}
		if errors.Is(err, errUnknownOption) {
			return nil, fmt.Errorf("%w: '%s' (redis-cli --help lists the options of RaftKV's client)", err, args[0])
		} else if err != nil {
			return nil, fmt.Errorf("invalid value for %s: %w", args[0], err)
		}
		args = args[1:]
	}
	if o.password != "" && !o.noAuthWarning {
		fmt.Fprintln(p.Stderr, "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.")
	}
	o.password = cmp.Or(o.password, getenv(p.Environ, "VALKEYCLI_AUTH"), getenv(p.Environ, "REDISCLI_AUTH"))
	return args, nil
}

// setSwitch applies an option without a value, and reports whether name is one.
func (o *options) setSwitch(name string) bool {
	on := map[string]*bool{
		"-3": &o.resp3, "-c": &o.followRedirects, "-e": &o.failOnError, "-x": &o.lastFromStdin, "-v": &o.version,
		"--raw": &o.raw, "--tls": &o.tls, "--insecure": &o.insecure, "--no-auth-warning": &o.noAuthWarning,
		"--scan": &o.scan, "--pipe": &o.pipe, "--help": &o.help, "--version": &o.version,
	}
	off := map[string]*bool{"-2": &o.resp3, "--no-raw": &o.raw}
	field := cmp.Or(on[name], off[name])
	if field != nil {
		*field = on[name] != nil
	}
	return field != nil
}

// set applies an option with a value.
func (o *options) set(name, value string) (err error) {
	texts := map[string]*string{
		"-h": &o.host, "-s": &o.socket, "-a": &o.password, "--pass": &o.password, "--user": &o.user, "-n": &o.db,
		"--cacert": &o.caCert, "--cert": &o.cert, "--key": &o.key, "--sni": &o.sni,
		"--pattern": &o.pattern, "--count": &o.count, "--eval": &o.eval, "--rdb": &o.rdb,
	}
	switch name {
	case "-p":
		o.port = value
		_, err = strconv.ParseUint(value, 10, 16)
	case "-r":
		o.repeat, err = strconv.Atoi(value)
	case "-t":
		o.timeout, err = time.ParseDuration(value + "s")
	case "-i":
		o.interval, err = time.ParseDuration(value + "s")
	case "--pipe-timeout":
		o.pipeTimeout, err = time.ParseDuration(value + "s")
	case "-u":
		err = o.setURL(value)
	default:
		if texts[name] == nil {
			return errUnknownOption
		}
		*texts[name] = value
	}
	return err
}

func (o *options) setURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || strings.TrimSuffix(u.Scheme, "s") != "valkey" && u.Scheme != "redis" && u.Scheme != "rediss" {
		return errors.New("expected a URL such as redis://user:password@host:6379/0") // err may quote the password
	}
	if password, both := u.User.Password(); both {
		o.user, o.password = u.User.Username(), password
	} else if u.User != nil {
		o.password = u.User.Username()
	}
	o.host, o.port, o.db = cmp.Or(u.Hostname(), o.host), cmp.Or(u.Port(), o.port), cmp.Or(strings.Trim(u.Path, "/"), o.db)
	o.tls = o.tls || u.Scheme == "rediss" || u.Scheme == "valkeys"
	return nil
}

func (o *options) address() (network, addr string) {
	if o.socket != "" {
		return "unix", o.socket
	}
	return "tcp", net.JoinHostPort(o.host, o.port)
}

func getenv(environ []string, name string) string {
	for _, variable := range environ {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}
