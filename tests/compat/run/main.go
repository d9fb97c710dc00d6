// Command run compares random commands with a real Redis: make compat. It exits with 1
// if a reply differs in a way that rules.go does not allow.
package main

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/raftkv/raftkv/tests/compat"
	"github.com/raftkv/raftkv/tests/compat/forward"
	"github.com/raftkv/raftkv/tests/compat/live"
	"github.com/raftkv/raftkv/tests/compat/scripts"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func main() {
	o := compat.Options{Out: os.Stdout}
	flag.IntVar(&o.Commands, "commands", 1_000_000, "how many commands to run")
	flag.Uint64Var(&o.Seed, "seed", 0, "random seed; 0 picks one")
	flag.StringVar(&o.Only, "only", "", "run only a group (hash, sorted-set ...), a command, scripts (Lua), clients (blocking and Pub/Sub) or wire (sizes and paces)")
	flag.IntVar(&o.MaxDiffs, "most", 10, "stop after this many commands differ")
	against := flag.String("against", realredis.Followed.Name, "the server to compare with: 7.0, 7.2, 8.8 or valkey-9.1")
	via := flag.String("via", "", "forward: use random nodes of a forwarding cluster; router: of three groups")
	cold := flag.String("cold", "", "all: values go cold after every write; random: after some writes")
	flag.Parse()
	for _, ref := range compat.References {
		if ref.Name == *against {
			o.Against = ref
		}
	}
	if o.Against == nil {
		fmt.Fprintf(os.Stderr, "compat: there is no %s to compare with\n", *against)
		os.Exit(2)
	}
	if o.Seed == 0 {
		o.Seed = 1 + rand.Uint64N(1<<32)
	}
	fmt.Printf("# against %s, seed %d\n", *against, o.Seed)
	run := compare
	if *cold != "" {
		run = func(o compat.Options, via string) (int, error) { return compareCold(o, via, *cold) }
	}
	differing, err := run(o, *via)
	if err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(2)
	}
	if differing > 0 {
		os.Exit(1)
	}
}

// Values of -only that select the multi-client, Lua and wire comparisons.
const (
	several = "clients"
	inLua   = "scripts"
	onWire  = "wire"
)

// compare returns how many commands and scripts differ.
func compare(o compat.Options, via string) (differing int, err error) {
	parts := []func(compat.Options) (int, error){compareCommands}
	switch {
	case o.Only == onWire && via == "" && o.Against == realredis.Redis8:
		return compareWire(o.Seed)
	case o.Only == onWire:
		return 0, errors.New("-only wire must be against 8.8, and without -via")
	case (via == "forward" || via == "router") && o.Only == "" && (o.Against == realredis.Redis8 || o.Against == realredis.Valkey9):
		return compareForwarding(o, via == "router")
	case via != "":
		return 0, fmt.Errorf("-via %s: it must be forward or router, against 8.8 or valkey-9.1, and without -only", via)
	case o.Only == several:
		parts = []func(compat.Options) (int, error){compareClients}
	case o.Only == inLua:
		parts = []func(compat.Options) (int, error){compareLua}
	case o.Only == "" && o.Against == realredis.Followed: // the others serve blocked clients differently or have different script errors
		parts = append(parts, compareClients, compareLua)
	}
	for _, part := range parts {
		more, err := part(o)
		if err != nil {
			return 0, err
		}
		differing += more
	}
	return differing, nil
}

// compareCommands runs the single-client comparison.
func compareCommands(o compat.Options) (differing int, err error) {
	start := time.Now()
	result, err := compat.Run(o)
	if err != nil {
		return 0, err
	}
	took := time.Since(start)
	fmt.Printf("%sin %v, %.0f commands a second\n", result.Summary(), took.Round(time.Second), float64(result.Commands)/took.Seconds())
	return len(result.Differing), nil
}

// compareClients runs the multi-client comparison on a node.
func compareClients(o compat.Options) (differing int, err error) {
	const perScript = 2000 // cost of one script, in Machine commands
	redis, err := o.Against.Start()
	if err != nil {
		return 0, err
	}
	defer redis.Stop()
	node, err := live.StartNode()
	if err != nil {
		return 0, err
	}
	defer node.Stop()
	start := time.Now()
	result, err := live.Run(live.Options{
		Redis: redis, Ours: node, Scripts: max(1, o.Commands/perScript), Seed: o.Seed, MaxDiffs: o.MaxDiffs, Out: o.Out,
	})
	if err != nil {
		return 0, err
	}
	fmt.Printf("%sin %v\n", result.Summary(), time.Since(start).Round(time.Second))
	return result.Differing, nil
}

// compareForwarding runs the comparison of three forwarding nodes, or three groups, with one Redis.
func compareForwarding(o compat.Options, routed bool) (differing int, err error) {
	start := time.Now()
	result, err := forward.Run(forward.Options{Against: o.Against, Commands: o.Commands, Seed: o.Seed, Routed: routed, MaxDiffs: o.MaxDiffs, Out: o.Out})
	if err != nil {
		return 0, err
	}
	fmt.Printf("%sin %v\n", result.Summary(), time.Since(start).Round(time.Second))
	return result.Differing, nil
}

// compareLua runs the Lua comparison.
func compareLua(o compat.Options) (differing int, err error) {
	const perScript = 5 // cost of one script, in commands
	redis, err := o.Against.Start()
	if err != nil {
		return 0, err
	}
	defer redis.Stop()
	start := time.Now()
	result, err := scripts.Run(scripts.Options{
		Redis: redis, Scripts: max(1, o.Commands/perScript), Seed: o.Seed, MaxDiffs: o.MaxDiffs, Out: o.Out, Tiering: o.Tiering,
	})
	if err != nil {
		return 0, err
	}
	fmt.Printf("%sin %v\n", result.Summary(), time.Since(start).Round(time.Second))
	return result.Differing, nil
}
