package config

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
)

// Service holds the settings with which redis-server runs as a Unix service.
type Service struct {
	UnixSocket      string `group:"addresses" name:"unixsocket" placeholder:"PATH" type:"plain" help:"Unix domain socket on which Redis clients can connect as well."`
	UnixSocketPerm  string `group:"addresses" name:"unixsocketperm" placeholder:"MODE" help:"Octal permissions of --unixsocket, such as 770 (default: set by the umask)."`
	UnixSocketGroup string `group:"addresses" name:"unixsocketgroup" placeholder:"GROUP" help:"Group that owns --unixsocket."`
	ACLFile         string `group:"clients" name:"aclfile" placeholder:"FILE" type:"plain" help:"Redis ACL file. Its users exist on this node until ACL SETUSER changes them for the cluster. Use the same file on all nodes."`
	LogFile         string `group:"log" name:"logfile" placeholder:"FILE" type:"plain" help:"Append the log to this file. It is created again after rotation, without a signal."`
	PIDFile         string `group:"other" name:"pidfile" placeholder:"FILE" type:"plain" help:"Write the process ID to this file while the node runs."`
	Daemonize       string `group:"other" enum:"yes,no" default:"no" help:"With yes, run in the background. The command returns when the node listens, or prints why it cannot."`
	Supervised      string `group:"other" enum:"no,auto,systemd" default:"no" help:"With systemd or auto, ignore --daemonize if systemd waits for the node. Readiness is always reported to systemd."`
}

// SocketMode returns the permissions of the Unix domain socket, or 0 if they are not set.
func (s *Service) SocketMode() fs.FileMode {
	mode, _ := strconv.ParseUint(s.UnixSocketPerm, 8, 9) // validated by check
	return fs.FileMode(mode)
}

// Detaches reports whether the node moves to the background, given its environment.
func (s *Service) Detaches(environ []string) bool {
	for _, variable := range environ {
		if socket, ok := strings.CutPrefix(variable, "NOTIFY_SOCKET="); ok && socket != "" && s.Supervised != "no" {
			return false
		}
	}
	return s.Daemonize == "yes"
}

func (s *Service) check() (err error) {
	if _, err := strconv.ParseUint(cmp.Or(s.UnixSocketPerm, "0"), 8, 9); err != nil {
		return Usagef("--unixsocketperm must be an octal number from 0 to 777, not %q", s.UnixSocketPerm)
	}
	if s.UnixSocket != "" { // the server recognizes the socket's clients by the leading slash
		s.UnixSocket, err = filepath.Abs(s.UnixSocket)
	}
	return err
}

// reportService adds the Service settings that differ from their defaults to c.Redis.Reported.
func (c *Config) reportService() {
	for name, value := range map[string]string{
		"unixsocket": c.UnixSocket, "unixsocketperm": strconv.FormatUint(uint64(c.SocketMode()), 8), "aclfile": c.ACLFile,
		"logfile": c.LogFile, "pidfile": c.PIDFile, "daemonize": c.Daemonize, "supervised": c.Supervised,
	} {
		if value == "" || value == "0" || value == "no" {
			continue
		}
		if c.Redis.Reported == nil {
			c.Redis.Reported = make(map[string]string)
		}
		c.Redis.Reported[name] = value
	}
}
