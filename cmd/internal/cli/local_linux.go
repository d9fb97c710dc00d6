package cli

import "syscall"

// sysProcAttr puts a node in its own process group, so that Ctrl-C reaches only the parent, which
// shuts the nodes down. The node also exits if the parent is killed.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
