package cli

import "syscall"

// attributes prevent that Ctrl-C reaches the nodes directly, because this process stops
// them in order. If this process is killed, the nodes end too.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
