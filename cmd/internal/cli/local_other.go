//go:build !linux

package cli

import "syscall"

// attributes prevent that Ctrl-C reaches the nodes directly, because this process stops
// them in order.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
