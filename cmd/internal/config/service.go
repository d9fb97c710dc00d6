package config

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// AuditToStdout is the value of --audit-log that selects standard output.
const AuditToStdout = "stdout"

// Service holds the settings with which redis-server runs as a Unix service.
type Service struct {
	UnixSocket      string `setting:"unixsocket"`
	UnixSocketPerm  string `setting:"unixsocketperm"`
	UnixSocketGroup string `setting:"unixsocketgroup"`
	ACLFile         string `setting:"aclfile"`
	LogFile         string `setting:"logfile"`
	PIDFile         string `setting:"pidfile"`
	Daemonize       string `setting:"daemonize"`
	Supervised      string `setting:"supervised"`
}

// SocketMode returns the permissions of the Unix domain socket, or 0 if they are not set.
func (s *Service) SocketMode() fs.FileMode {
	mode, _ := settings.ParseFileMode(s.UnixSocketPerm) // validated by check
	return mode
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
	if _, err := settings.ParseFileMode(cmp.Or(s.UnixSocketPerm, "0")); err != nil {
		return Usagef("--unixsocketperm %v", err)
	}
	if s.UnixSocket != "" { // the server recognizes the socket's clients by the leading slash
		s.UnixSocket, err = filepath.Abs(s.UnixSocket)
	}
	return err
}
