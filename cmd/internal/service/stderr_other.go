//go:build !unix

package service

import "io"

// GuardStderr returns out and nil.
func GuardStderr(out io.Writer) (guarded io.Writer, mute func() (restore func())) { return out, nil }
