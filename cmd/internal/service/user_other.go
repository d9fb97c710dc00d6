//go:build !linux

package service

import (
	"errors"
	"os"
)

// CanChangeUser reports whether BecomeUser can work, which it does only on Linux.
func CanChangeUser() bool { return false }

// BecomeUser is not supported on this system.
func BecomeUser(_, _ int) error { return errors.ErrUnsupported }

func ownerOf(os.FileInfo) int { return -1 }
