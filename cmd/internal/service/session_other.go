//go:build !unix

package service

import "syscall"

func newSession() *syscall.SysProcAttr { return nil }
