package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/tests/compat"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/peer"
)

// coldModes holds the values of -cold. A Machine spills with a chance after each entry, and a node has a budget.
var coldModes = map[string]struct {
	chance float64
	budget string
}{"all": {1, "1"}, "random": {0.2, "4kb"}}

// pageSize lets the short lists and streams of the sequences have cold pages.
const pageSize = 64

// compareCold is like compare, with data tiering in all Machines and nodes.
func compareCold(o compat.Options, via, name string) (differing int, err error) {
	mode, known := coldModes[name]
	if !known {
		return 0, fmt.Errorf("-cold %s: it must be all or random", name)
	}
	dir, err := os.MkdirTemp("", "raftkv-compat-cold-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	config := &fsm.Tiering{NewFiles: coldstore.New(dir).NewFiles, PageSize: pageSize, Fail: func(err error) { panic(err) }}
	o.Tiering = &peer.Tiering{Config: config, Chance: mode.chance}
	if err := os.Setenv(proc.TieringEnv, mode.budget); err != nil {
		return 0, err
	}
	differing, err = compare(o, via)
	if hits, misses := config.CacheStats(); via == "" && o.Only != several {
		fmt.Printf("cold values: %d were read from disk, and %d found in the cache\n", misses, hits)
	}
	return differing, err
}
