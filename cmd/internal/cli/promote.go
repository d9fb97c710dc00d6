package cli

import (
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/promote"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
)

func runPromote(args []string, env environment) error {
	var flags promote.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	learners, err := nodeAddresses(flags.Learners, config.Remote{ClientTLS: flags.ClientTLS, ConfigFile: flags.ConfigFile}, env)
	if err != nil {
		return err
	}
	ctx, cancel := signalContext()
	defer cancel()
	return flags.Run(ctx, learners, terminal.NewOutput(env.stdout, env.get))
}

func runFailback(args []string, env environment) error {
	var flags promote.FailbackFlags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	all, err := nodeAddresses(append(flags.Via, flags.Nodes...), config.Remote{ClientTLS: flags.ClientTLS, ConfigFile: flags.ConfigFile}, env)
	if err != nil {
		return err
	}
	ctx, cancel := signalContext()
	defer cancel()
	return flags.Run(ctx, all[len(flags.Via):], all[:len(flags.Via)], terminal.NewOutput(env.stdout, env.get))
}

// nodeAddresses is like nodeAddress for several nodes, which share the other flags in r.
func nodeAddresses(texts []string, r config.Remote, env environment) (all []client.Address, err error) {
	for _, r.Node = range texts {
		if a, err := client.Parse(r.Node); r.Node == "" || a.DB > 0 {
			return nil, config.Usagef("a node's address must not be empty or select a database")
		} else if err != nil {
			return nil, config.Usagef("a node's address: %v", err)
		}
		a, err := nodeAddress(r, env)
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}
