//go:build race

package logstore

// seeds is the number of random runs per crash test. The race detector slows them tenfold and finds
// nothing in them.
const seeds = 1
