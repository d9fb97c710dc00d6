//go:build !linux

package uring

import "errors"

// Ring exists only on Linux.
type Ring struct{}

// Open fails.
func Open() (*Ring, error) { return nil, errors.ErrUnsupported }

// Start does nothing.
func (*Ring) Start(...Step) {}

// Wait returns ErrUndone.
func (*Ring) Wait() error { return ErrUndone }

// Close does nothing.
func (*Ring) Close() error { return nil }

// Isolate runs fn.
func Isolate(fn func()) { fn() }
