// Command server is an alias of cmd/raftkv, kept for scripts that build this path.
package main

import "github.com/raftkv/raftkv/cmd/internal/cli"

func main() { cli.Main() }
