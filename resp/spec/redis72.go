package spec

import (
	_ "embed"
	"strings"
)

//go:embed redis72.txt
var redis72 string

// Redis72 returns the names of the 242 commands and 150 subcommands (such as "client|kill")
// documented for Redis 7.2, including the Sentinel-only ones.
func Redis72() []string { return strings.Fields(redis72) }
