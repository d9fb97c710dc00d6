// Command server is the same program as cmd/raftkv. It stays because scripts build it by
// this path.
package main

import "github.com/raftkv/raftkv/cmd/internal/cli"

func main() { cli.Main() }
