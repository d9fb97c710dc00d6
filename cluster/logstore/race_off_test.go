//go:build !race

package logstore

import "github.com/raftkv/raftkv/tests/tier"

// seeds is how many random runs the crash tests do.
var seeds = tier.Size(1, 4)
