//go:build !linux

package uring

import "errors"

// Ring is a stub: io_uring exists only on Linux.
type Ring struct{}

// Open returns errors.ErrUnsupported.
func Open() (*Ring, error) { return nil, errors.ErrUnsupported }

// Start does nothing.
func (*Ring) Start(...Op) {}

// Wait returns ErrIncomplete.
func (*Ring) Wait() error { return ErrIncomplete }

// Close does nothing.
func (*Ring) Close() error { return nil }

// Isolate runs fn.
func Isolate(fn func()) { fn() }
