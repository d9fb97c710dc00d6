//go:build !nextversion

package feature

// Newest is the highest cluster version that this binary supports.
const Newest = 16
