// Package check decides whether a cluster under faults behaved correctly, from what its
// clients saw. A History contains each operation. For each key, Check looks for an order of
// the operations that a single correct server could have shown (with porcupine, and one model
// per workload). It also looks for cycles among transactions over several keys (with our own
// list-append checker). Audit compares the acknowledged writes with the data of the nodes at
// the end, and Timeline draws the run. The package has no connection to nodes: it sees only
// what was recorded.
package check
