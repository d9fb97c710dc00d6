// Package cli implements the raftkv binary: it dispatches subcommands and wires a node together
// from its components. Both cmd/raftkv and cmd/server call Main.
//
// A node starts and stops in this order:
//
//	start: certificates, client ports, cluster.Open, RESP and HTTP servers
//	stop:  announce the shutdown, transfer leadership, redirect, drain clients, close the files
//
// SIGHUP reloads the certificates and, as in Redis, never stops the node.
package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/completion"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/keys"
	"github.com/raftkv/raftkv/cmd/internal/members"
	"github.com/raftkv/raftkv/cmd/internal/promote"
	"github.com/raftkv/raftkv/cmd/internal/rediscli"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/cmd/internal/shard/group"
	"github.com/raftkv/raftkv/cmd/internal/status"
	"github.com/raftkv/raftkv/cmd/internal/top"
	"github.com/raftkv/raftkv/cmd/internal/upgrade"
	"github.com/raftkv/raftkv/server/commands"
)

// Process exit codes.
const (
	exitOK        = 0
	exitError     = 1
	exitUsage     = 2 // invalid command line or config file
	exitPoison    = 3 // a log entry would crash the process again
	exitPermanent = 4 // see permanentError

	exitDegraded    = 5 // the verdicts of raftkv status
	exitUnavailable = 6
	exitNoAnswer    = 7 // a command that administers a cluster reached no node
)

// environment is the process state passed to a subcommand, so that tests can substitute it.
type environment struct {
	environ        []string // in the format of os.Environ
	stdout, stderr io.Writer
	memory         *toolMemory // set by dispatch, except for a node
}

// Main runs the command given by os.Args and exits. It first removes the secrets from what ps shows.
func Main() {
	if rediscli.IsClientName(os.Args[0]) {
		os.Exit(runRedisCLI(service.HideArgs(redactAll)))
	}
	if filepath.Base(os.Args[0]) == initName && len(os.Args) > 1 {
		os.Exit(runInit(service.HideArgs(redactAll)))
	}
	os.Exit(run(service.HideArgs(redactArgs), environment{environ: os.Environ(), stdout: os.Stdout, stderr: os.Stderr}))
}

// run executes the command line and returns the exit code.
func run(args []string, env environment) int {
	err := dispatch(args, env)
	if err == nil {
		return exitOK
	}
	if code, ok := errors.AsType[exitStatus](err); ok {
		return int(code)
	}
	if errors.As(err, new(nodeError)) {
		queue := &service.LogQueue{Output: env.stderr}
		defer queue.Flush()
		env.stderr = queue
	}
	fmt.Fprintln(env.stderr, "raftkv: "+client.Printable(err.Error()+nameUser(err)))
	if errors.Is(err, admin.ErrNoAnswer) {
		return exitNoAnswer
	}
	if errors.Is(err, config.ErrUsage) {
		return exitUsage
	}
	if _, ok := errors.AsType[*poison.Error](err); ok {
		return exitPoison
	}
	if errors.As(err, new(permanentError)) {
		return exitPermanent
	}
	return exitError
}

type subcommand struct {
	name  string
	run   func(args []string, env environment) error
	flags any // the struct that declares the flags, for shell completion and redactArgs
}

// start runs the subcommand within the memory that is free.
func (s subcommand) start(args []string, env environment) error {
	// run-local is exempt, because its nodes would stop too if it exited for lack of memory.
	if s.name != "run-local" {
		var stop func()
		env.memory, stop = limitToolMemory(env.stderr)
		defer stop()
	}
	return s.run(args, env)
}

func subcommands() []subcommand {
	return []subcommand{
		{"run-local", runLocal, new(config.Local)},
		{"import", runImport, new(config.Import)},
		{"backup", runBackup, new(config.Backup)},
		{"restore", runRestore, new(config.Restore)},
		{"verify", runVerify, new(config.Verify)},
		{"check", runCheck, new(config.Check)},
		{"log", runLog, new(config.Log)},
		{"recover", runRecover, new(config.Recover)},
		{"migrate", runMigrate, new(config.Migrate)},
		{"config", runConfig, new(config.Config)},
		{"certs", runCerts, new(config.Certs)},
		{"keygen", runKeygen, new(keys.KeygenFlags)},
		{"keys", runKeys, new(keys.Flags)},
		{"health", runHealth, new(config.Health)},
		{"status", runStatus, new(status.Flags)},
		{"top", runTop, new(top.Flags)},
		{"members", runMembers, new(members.Flags)},
		{"group", runGroup, new(group.Flags)},
		{"upgrade", runUpgrade, new(upgrade.Flags)},
		{"promote", runPromote, new(promote.Flags)},
		{"failback", runFailback, new(promote.FailbackFlags)},
		{"completion", runCompletion, new(completion.Flags)},
	}
}

func subcommandNames() (names []string) {
	for _, s := range subcommands() {
		names = append(names, s.name)
	}
	return names
}

func dispatch(args []string, env environment) error {
	if asksRedisVersion(args) {
		// Test libraries parse this line to choose their flags.
		fmt.Fprintf(env.stdout, "Redis server v=%s (RaftKV)\n", commands.RedisVersion)
		args = []string{"--version"}
	}
	if len(args) == 1 && args[0] == "-v" {
		args = []string{"--version"}
	}
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return adviseOnOrder(runNode(args, env), args)
	}
	for _, s := range subcommands() {
		if s.name == args[0] {
			return s.start(args[1:], env)
		}
	}
	switch args[0] {
	case "help":
		return runHelp(args[1:], env)
	case "commands": // kept for compatibility
		return runHelp([]string{"commands"}, env)
	case "version":
		return runNode([]string{"--version"}, env)
	}
	if config.IsYAMLName(args[0]) {
		return config.Usagef("unknown command %q: to use a settings file, pass --config %s", args[0], args[0])
	}
	if startsLikeRedis(args[0]) {
		return runNode(args, env)
	}
	return errUnknownCommand(args[0])
}
