package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/cmd/internal/rediscli"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/server/commands"
)

// redisUser is the UID and GID of the server in the official Redis and Valkey images.
const redisUser = 999

// runRedisCLI runs the built-in client and returns its exit code.
func runRedisCLI(args []string) int {
	return rediscli.Run(rediscli.Process{
		Args: args, Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		InputIsTerminal: progress.IsTerminal(os.Stdin), OutputIsTerminal: progress.IsTerminal(os.Stdout), Version: commands.RedisVersion,
	})
}

// initName is the name under which the drop-in image's entry point runs the binary as a service.Init.
const initName = "raftkv-init"

// runInit runs a container's command and returns the container's exit code.
func runInit(args []string) int {
	status, err := service.Init{Servers: []string{"redis-server", "valkey-server", "raftkv"}}.Run(args)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", initName, err)
		return exitError
	}
	return status
}

// dropRoot makes a drop-in node that was started as root take over its volume and continue as
// user. The binary does this rather than the entry point, which cannot see into sh -c or find
// dir in a redis.conf. The two variables are the official image's. It opens and returns the log
// file if that is in a directory of root's.
func dropRoot(cfg *config.Config, env environment, user container.User) (logFile *service.LogFile, err error) {
	if !cfg.DropIn || os.Geteuid() != 0 {
		return nil, nil
	}
	if staysRoot(env) {
		cfg.Warnings = append(cfg.Warnings, "running as root, because SKIP_DROP_PRIVS is set or the container lacks the capabilities SETUID and SETGID")
		return nil, nil
	}
	if env.get("SKIP_FIX_PERMS") == "" {
		if err := volumeOf(cfg).GiveTo(user.UID); err != nil { // the files may be usable anyway, as on NFS
			cfg.Warnings = append(cfg.Warnings, fmt.Sprintf("cannot give the volume to user %d: %v", user.UID, err))
		}
	}
	if cfg.LogFile != "" && !cfg.Detaches(env.environ) && service.IsRootOnly(filepath.Dir(absPath(cfg.LogFile))) {
		logFile, _ = service.OpenLog(cfg.LogFile) // logOutput tries again and reports the error
	}
	return logFile, becomeUser(user)
}

func staysRoot(env environment) bool {
	return env.get("SKIP_DROP_PRIVS") != "" || !service.CanChangeUser()
}

func becomeUser(user container.User) error {
	if err := service.BecomeUser(user.UID, user.GID); err != nil {
		return fmt.Errorf("cannot switch to user %d: %w (set SKIP_DROP_PRIVS=1 to run as root)", user.UID, err)
	}
	return nil
}

// explainDroppedRoot adds the cause and the cure to a permission error of a node that has given up
// root. It matches the text, which is all that a background process reports.
func explainDroppedRoot(err error) error {
	if err == nil || !strings.Contains(err.Error(), syscall.EACCES.Error()) && !strings.Contains(err.Error(), syscall.EPERM.Error()) {
		return err
	}
	return fmt.Errorf("%w (the node has given up root and runs as user %d: give that user access, or set SKIP_DROP_PRIVS=1)", err, os.Geteuid())
}

// volumeOf returns the files that the node must be able to write.
func volumeOf(cfg *config.Config) service.Volume {
	files := cfg.Redis.Files
	v := service.Volume{Dir: absPath(files.Dir), DataDir: cfg.DataDir, Prefixes: files.Prefixes()}
	for _, path := range []string{cfg.LogFile, cfg.PIDFile, cfg.ACLFile, cfg.AuditLog} {
		if path != "" && filepath.Dir(absPath(path)) == v.Dir {
			v.Prefixes = append(v.Prefixes, filepath.Base(path))
		}
	}
	return v
}
