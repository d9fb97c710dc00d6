package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/completion"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/members"
	"github.com/raftkv/raftkv/cmd/internal/shard/group"
	"github.com/raftkv/raftkv/cmd/internal/status"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/cmd/internal/top"
	"github.com/raftkv/raftkv/cmd/internal/upgrade"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// exitStatus is an error that sets the exit code and prints nothing.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

func runStatus(args []string, env environment) error {
	var flags status.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	return withSession(flags.Remote, env, func(ctx context.Context, s *admin.Session, out *terminal.Output) error {
		if flags.Watch {
			return flags.RunWatch(ctx, s, out)
		}
		switch verdict, err := flags.RunOnce(ctx, s, out); {
		case err != nil || verdict == diagnosis.Healthy:
			return err
		case verdict == diagnosis.Unavailable:
			return exitStatus(exitUnavailable)
		}
		return exitStatus(exitDegraded)
	})
}

func runTop(args []string, env environment) error {
	var flags top.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	return withSession(flags.Remote, env, flags.Run)
}

func runMembers(args []string, env environment) error {
	var flags members.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	return withSession(flags.Remote, env, flags.Run)
}

func runGroup(args []string, env environment) error {
	var flags group.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	return withSession(flags.Remote, env, flags.Run)
}

func runUpgrade(args []string, env environment) error {
	var flags upgrade.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	return withSession(flags.Remote, env, flags.Run)
}

// withSession calls run with a session to the selected node, and a context that SIGINT and SIGTERM
// cancel.
func withSession(r config.Remote, env environment, run func(context.Context, *admin.Session, *terminal.Output) error) error {
	node, err := localNodeAddress(r, env)
	if err != nil {
		return err
	}
	ctx, cancel := signalContext()
	defer cancel()
	session := admin.NewSession(node)
	defer session.Close()
	err = run(ctx, session, terminal.NewOutput(env.stdout, env.get))
	if errors.Is(err, admin.ErrNoAnswer) && r.Node == "" && r.ConfigFile == "" {
		return fmt.Errorf("%w; to ask another node, pass --node HOST:PORT or a node's --config FILE", err)
	}
	return err
}

func runCompletion(args []string, env environment) error {
	var flags completion.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	var commands []completion.Command
	for _, s := range append([]subcommand{{flags: new(config.Config)}}, subcommands()...) {
		arguments, err := config.Arguments(s.flags)
		if err != nil {
			return err
		}
		commands = append(commands, completion.Command{Name: s.name, Summary: config.Summary(s.name), Arguments: arguments})
	}
	topics := slices.Compact(slices.Sorted(slices.Values(append(docs.Manual.Topics(), subcommandNames()...))))
	commands = append(commands, completion.Command{
		Name: "help", Summary: config.Summary("help"),
		Arguments: []config.Argument{{Name: "topic", Positional: true, Choices: topics}},
	})
	_, err := io.WriteString(env.stdout, flags.Script(commands))
	return err
}
