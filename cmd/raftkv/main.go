// Command raftkv runs one node of a RaftKV cluster. Its subcommands do what belongs to
// that: run-local runs three nodes on this machine, check looks at a stopped node's
// data, log lists its entries, recover continues after a lost majority or a poison entry,
// migrate converts a stopped node's log to another kind, and certs makes certificates.
package main

import "github.com/raftkv/raftkv/cmd/internal/cli"

func main() { cli.Main() }
