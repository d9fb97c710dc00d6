// Package ballast makes garbage collections rare in a test binary whose live heap is small.
//
// The collector runs whenever the heap has doubled, so tests that create many short-lived fixtures collect hundreds of
// times per second. Unlike a higher GOGC, a ballast adds a fixed amount of memory, also to a test with a large heap.
package ballast

var ballast []byte

// Add raises the live heap by 48 MiB that are never touched. TestMain calls it, unless a test depends on the absolute
// size of the heap or on when the collector runs.
func Add() {
	if ballast == nil {
		ballast = make([]byte, 48<<20)
	}
}
