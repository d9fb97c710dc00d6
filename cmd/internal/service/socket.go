package service

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// ListenUnix listens on a Unix domain socket, replacing the socket of a process that has exited. A
// zero mode leaves the permissions to the umask, and an empty group leaves the group unchanged.
// Closing the listener removes the socket.
func ListenUnix(path string, mode fs.FileMode, group string) (*net.UnixListener, error) {
	if err := removeStaleSocket(path); err != nil {
		return nil, err
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if errors.Is(err, syscall.EINVAL) {
		return nil, errors.New("the path is too long for a socket")
	} else if err != nil {
		return nil, err
	}
	if group != "" {
		err = changeGroup(path, group)
	}
	if err == nil && mode != 0 {
		err = os.Chmod(path, mode)
	}
	if err != nil {
		ln.Close()
		return nil, err
	}
	return ln, nil
}

func removeStaleSocket(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // listening reports any error that matters
	}
	if info.Mode().Type() != fs.ModeSocket {
		return errors.New("the file exists and is not a socket")
	}
	c, err := net.Dial("unix", path)
	switch {
	case err == nil:
		c.Close()
		return errors.New("another process is listening on the socket")
	case !errors.Is(err, syscall.ECONNREFUSED):
		return err
	}
	return os.Remove(path)
}

func changeGroup(path, name string) error {
	group, err := user.LookupGroup(name)
	if err != nil {
		return err
	}
	id, err := strconv.Atoi(group.Gid)
	if err != nil {
		return fmt.Errorf("group %q has no numeric ID", name)
	}
	return os.Chown(path, -1, id)
}
