//go:build !faults

package config

// faultVariables says whether other code reads the variables that begin with RAFTKV_FAULT.
const faultVariables = false
