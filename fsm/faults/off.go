//go:build !faults

// Package faults holds the switches of cluster/faults that the state machine needs. Without the faults
// build tag they are constants.
package faults

// UncheckedReads makes a group answer reads of slots that it does not own.
const UncheckedReads = false
