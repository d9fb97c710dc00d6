//go:build faults

package faults

// UncheckedReads is set by cluster/faults during initialization.
var UncheckedReads bool
