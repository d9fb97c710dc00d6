// Package typetest holds the conformance suite for value types. It drives whole Machines, so it checks a type
// together with everything that uses its row: snapshots, DUMP and RESTORE, backups, slot moves, undo, clone
// isolation, memory accounting, the change feed, and replay on a replica.
//
// The suite runs for every row of types.Table. A new type only needs an entry in samples.
package typetest
