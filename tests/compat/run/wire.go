package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/tests/compat/wire"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

var (
	wireSeeds   = flag.Uint64("seeds", 10, "with -only wire: how many consecutive seeds to run")
	wireTargets = flag.String("targets", strings.Join(wire.Targets, ","), "with -only wire: the deployments to test")
	wireBinary  = flag.String("binary", "", "with -only wire: a raftkv binary to test instead of building one")
)

// compareWire runs the comparison of package wire, which varies the size and pace of a connection's traffic. It returns
// how many runs failed.
func compareWire(firstSeed uint64) (failed int, err error) {
	o := wire.Options{Binary: cmp.Or(*wireBinary, os.Getenv(proc.BinaryEnv)), Targets: strings.Split(*wireTargets, ","), Out: os.Stdout}
	for i := range *wireSeeds {
		o.Seeds = append(o.Seeds, firstSeed+i)
	}
	if o.Binary == "" {
		dir, err := os.MkdirTemp("", "raftkv-binary-")
		if err != nil {
			return 0, err
		}
		defer os.RemoveAll(dir)
		o.Binary = filepath.Join(dir, "raftkv")
		if err := proc.BuildTo(o.Binary); err != nil {
			return 0, err
		}
	}
	failed, err = wire.Run(o)
	fmt.Printf("%d of %d runs failed\n", failed, len(o.Seeds)*len(o.Targets))
	return failed, err
}
