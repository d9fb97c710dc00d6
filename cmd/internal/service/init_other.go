//go:build !linux

package service

import "errors"

// Run is not supported on this system.
func (Init) Run([]string) (int, error) { return 0, errors.ErrUnsupported }
