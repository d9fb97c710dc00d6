//go:build nextversion

package entry

// Version makes this build a future program for tests of upgrades. It knows one more
// cluster version, which changes nothing.
const Version = 9
