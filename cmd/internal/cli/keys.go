package cli

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/keys"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/server/observe/encryption"
)

func runKeygen(args []string, env environment) error {
	var flags keys.KeygenFlags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	return flags.Run(env.stdout)
}

func runKeys(args []string, env environment) error {
	var flags keys.Flags
	if done, err := config.ParseFlags(&flags, args, env.stdout); err != nil || done {
		return err
	}
	err := withSession(flags.Remote, env, flags.Run)
	if errors.Is(err, keys.ErrIncomplete) {
		return exitStatus(exitDegraded)
	}
	return err
}

// adviseOnKey adds the remedy to an error about a backup whose key is missing.
func adviseOnKey(err error) error {
	if !agefile.IsMissingKey(err) {
		return err
	}
	return fmt.Errorf("%w; pass a file that has that key as --encryption-key-file", err)
}

// newKeyUsage returns the value of commands.Process.KeyUsage.
func (p *process) newKeyUsage() *encryption.Service {
	c := encryption.Config{
		Keys: p.keys, Queries: p.node.Queries, Groups: p.node.Groups, Barrier: p.node.FollowerBarrier,
		Shards:  func() *shard.State { return p.machine.ShardsOrWaiting(p.cfg.Group) },
		DataDir: absPath(p.cfg.DataDir), DataFiles: p.node.KeyReport, OtherFiles: p.redisDataFiles,
	}
	if top := p.backups.store; top != nil {
		if dir, isDir := top.(store.Dir); isDir {
			top = store.Dir{Path: dir.Path} // a missing directory may be a volume that is not mounted
		}
		c.Stores = []store.Store{top, p.backups.archive}
	}
	return encryption.New(c)
}

// redisDataFiles returns the files with data that the replaced Redis, or this node in its place, has written.
func (p *process) redisDataFiles() ([]string, error) {
	r := p.cfg.Redis
	if !r.KeepsFiles && !r.AsServer && !r.Files.IsKeptBy(p.cfg.DataDir) {
		return nil, nil
	}
	r.Files.Dir = absPath(r.Files.Dir)
	return r.Files.DataFiles()
}
