//go:build !faults

package config

// faultVariables is true in builds with fault injection, which read RAFTKV_FAULT* variables.
const faultVariables = false
