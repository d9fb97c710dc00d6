//go:build !linux

package cli

import "syscall"

// sysProcAttr puts a node in its own process group, so that Ctrl-C reaches only the parent, which
// shuts the nodes down.
func sysProcAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
