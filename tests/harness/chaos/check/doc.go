// Package check decides from a recorded History whether a cluster behaved correctly under faults.
// It never talks to nodes.
//
// Check verifies that each key is linearizable, using porcupine with one model per workload, and
// searches multi-key transactions for dependency cycles with a list-append checker. Audit compares
// the acknowledged writes with the nodes' final state. Timeline draws the run.
package check
