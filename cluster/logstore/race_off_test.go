//go:build !race

package logstore

import "github.com/raftkv/raftkv/tests/support/tier"

// seeds is the number of random runs per crash test.
var seeds = tier.Size(1, 4)
