package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles/saver"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/settings"
)

// redisFiles holds what keeps Redis's files. It is zero unless config.Redis.KeepsFiles is set.
type redisFiles struct {
	set        *redisfiles.Set
	saver      *saver.Saver
	saveAtOnce bool
	stopRules  context.CancelFunc // nil until the rules run
	// notCaughtUp is why the stopped node may not have applied every acknowledged write, or nil.
	notCaughtUp error
}

// loadRedisFiles must be called before openNode. A signal interrupts it.
func (p *process) loadRedisFiles() error {
	if !p.cfg.Redis.KeepsFiles {
		return nil
	}
	ctx, stop := signalContext()
	defer stop()
	loader := redisLoader{cfg: p.cfg, settings: p.settings, log: p.log, keys: p.keys, limit: p.limiter.Limit(), newScratch: p.newScratch}
	err := loader.run(ctx)
	p.files.set = loader.files
	return err
}

// claimRedisFiles must be called after openNode, which locks out other nodes, and before the node starts.
func (p *process) claimRedisFiles() error {
	f := &p.files
	if f.set == nil {
		return nil
	}
	keptIn, wasCurrent, err := f.set.Claim()
	if err != nil {
		return fmt.Errorf("cannot keep Redis's files in %s: %w; fix that, or start with --redis-files no", f.set.Dir, err)
	}
	if keptIn != "" {
		p.log.Info("Redis's original files are kept; remove them when you no longer need them", "dir", keptIn)
	}
	for _, name := range p.cfg.Redis.FileSettings() {
		d := settings.Find(name)
		value, given := p.cfg.Ignored[name]
		if !given && name == "save" {
			value = saver.DefaultRules
		} else if !given {
			value = d.Default
		}
		p.settings.Activate(d, value, name != "aof-load-truncated") // it applies only at the start
	}
	rules := p.settings.Get(settings.Find("save"))
	f.set.Keys = p.keys
	f.saveAtOnce = keptIn != "" || !wasCurrent && rules != "" || f.set.HasOtherKey()
	p.log.Info("keeping Redis's files up to date", "file", f.set.Dump(), "save", rules, "appendonly", f.set.AppendOnly)
	if p.keys != nil {
		p.log.Info("Redis's files are encrypted; to go back to Redis, stop the node and decrypt them with age -d")
	}
	return nil
}

// warnOfPlaintext names the files of Redis that a node with a key leaves unencrypted.
func (p *process) warnOfPlaintext() {
	if p.keys == nil {
		return
	}
	paths, err := p.redisDataFiles()
	if err != nil {
		p.log.Warn("cannot check whether Redis's files are encrypted", "error", err)
	}
	paths = slices.DeleteFunc(paths, func(path string) bool {
		return p.files.set != nil && p.files.set.Replaces(path) || redisfiles.IsEncrypted(path)
	})
	if len(paths) > 0 {
		p.log.Warn("files from Redis are not encrypted; delete them when you no longer need them", "files", strings.Join(paths, ", "))
	}
}

// newSaver returns the value of commands.Process.Files. It must be called after initBackups.
func (p *process) newSaver() commands.RedisFiles {
	f := &p.files
	if f.set == nil {
		return nil
	}
	f.set.Reserve = p.backups.minFreeSpace
	f.saver = saver.New(saver.Config{
		Files: f.set, Source: p.backups.source, Await: ticker.Await, Log: p.log, AsValkey: p.cfg.Redis.AsValkey, LoadsSearch: p.cfg.Redis.LoadsSearch,
		Rules:  func() string { return p.settings.Get(settings.Find("save")) },
		Target: func() string { return strings.TrimPrefix(*p.settings.ExportTarget.Load(), settings.AutoTarget) },
		Writes: func() int64 { return p.node.Local().Snapshots.Writes },
	})
	return f.saver
}

// reportedSettings returns reported, with the location of Redis's files if the node keeps them.
func (p *process) reportedSettings(reported map[string]string) map[string]string {
	set := p.files.set
	if set == nil {
		return reported
	}
	all := map[string]string{"dir": set.Dir, "dbfilename": filepath.Base(set.Dump()), "appenddirname": set.AppendDirname, "appendfilename": set.AppendFilename}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	maps.Copy(all, reported)
	return all
}

// runSaveRules must be called once the node has started.
func (p *process) runSaveRules(ctx context.Context) {
	if f := &p.files; f.saver != nil {
		ctx, f.stopRules = context.WithCancel(ctx)
		go f.saver.Run(ctx, f.saveAtOnce)
	}
}

// applyShutdownSetting applies shutdown-on-sigint or shutdown-on-sigterm.
func (p *process) applyShutdownSetting(isInterrupt bool) {
	name := "shutdown-on-sigterm"
	if isInterrupt {
		name = "shutdown-on-sigint"
	}
	if p.files.saver != nil && strings.Contains(p.settings.Get(settings.Find(name)), "nosave") {
		p.files.saver.SkipDumpOnStop()
	}
}

// catchUpForSave must be called after the last client has left, and before the node stops.
func (p *process) catchUpForSave() {
	if f := &p.files; f.saver != nil {
		f.stopRules()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_, f.notCaughtUp = p.node.FollowerBarrier(ctx)
	}
}

// saveOnStop writes Redis's files after the node has stopped. It has no timeout, because its
// duration depends on the data, but Ctrl-C aborts it.
func (p *process) saveOnStop(signals <-chan os.Signal) error {
	f := &p.files
	if f.saver == nil {
		return nil
	}
	members := len(p.machine.Members())
	unused := members == 0 && f.notCaughtUp == nil && len(p.cfg.Join) == 0 && p.cfg.Group == "" // a single node bootstraps at its first write
	alone := unused || members == 1 && !p.machine.Shards().Sharded()
	finished := make(chan error, 1)
	switch {
	case f.notCaughtUp == nil:
		go func() { finished <- f.saver.Finish(alone) }()
	case !alone: // all nodes may be stopping at once
		p.log.Warn("stopping without a save, because the node cannot confirm that it is up to date; "+saver.RemovePeersFirst,
			"file", f.set.Dump(), "error", f.notCaughtUp)
		return nil
	default:
		finished <- f.notCaughtUp
	}
	for {
		var err error
		select {
		case err = <-finished:
		case s := <-signals:
			if s != syscall.SIGINT {
				continue
			}
			err = errors.New("aborted by Ctrl-C")
		}
		if err != nil {
			err = fmt.Errorf("the node's data is safe, but Redis's files in %s lack its latest writes: %w; start and stop the node again before you go back to Redis", f.set.Dir, err)
		}
		return err
	}
}
