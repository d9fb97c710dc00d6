package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
)

// FileSettings returns the inert settings that have an effect on this node, because it keeps Redis's files.
func (r *Redis) FileSettings() []string {
	if !r.KeepsFiles {
		return nil
	}
	return []string{"aof-load-truncated", "appendonly", "save", "shutdown-on-sigint", "shutdown-on-sigterm"}
}

// HasEffect reports whether name is among FileSettings.
func (r *Redis) HasEffect(name string) bool { return slices.Contains(r.FileSettings(), name) }

func (c *Config) redisLayout(r *redisconf.Config) redisfiles.Layout {
	return redisfiles.Layout{
		Dir: r.Value("dir"), DBFilename: r.Value("dbfilename"), AppendDirname: r.Value("appenddirname"), AppendFilename: r.Value("appendfilename"),
		AppendOnly: c.Ignored["appendonly"] == "yes",
	}
}

// followRedisFiles adjusts a data directory that was chosen by dir or the port. As in Redis, the
// files identify the data, whatever the port.
func (c *Config) followRedisFiles(r *redisconf.Config) {
	if isDataDir(c.DataDir) {
		return
	}
	switch keeper, _ := c.Redis.Files.DataDir(); { // see applyRedisFiles for the error
	case keeper != "" && (isDataDir(keeper) || isDataDir(keeper+redisfiles.ReplacingSuffix)):
		c.DataDir = keeper
	case c.RedisFiles == "yes" && !r.HasDir():
		c.DataDir = r.DataDirName()
	}
}

var keepDataPattern = regexp.MustCompile(`^((redis|node):[0-9a-f]{8})?$`)

// applyRedisFiles decides whether the node keeps Redis's files. chosen is set if the data directory
// follows from Redis's directives or defaults.
func (c *Config) applyRedisFiles(r *redisconf.Config, chosen bool) error {
	if !keepDataPattern.MatchString(c.KeepData) {
		return errors.New("--keep-data: pass one of the values that the node names when it refuses to start")
	}
	files, dir := c.Redis.Files, c.dataDirOrDefault()
	var ignored string                                 // Redis's data, if the node would start empty beside it
	if chosen && !isDataDir(dir) && len(c.Join) == 0 { // a joining node's data comes from the cluster
		ignored = files.Source()
	}
	// A record beside Redis's files names the node that keeps them. If it is unreadable, assume that this node does, so
	// that its startup reports the error. Do not fail here: other commands may run as a user who cannot read the record.
	_, unreadable := files.DataDir()
	auto := files.IsKeptBy(dir) || chosen && unreadable != nil || ignored != "" && c.Group == ""
	c.Redis.KeepsFiles = c.RedisFiles == "yes" || c.RedisFiles == "auto" && auto
	if ignored != "" && !c.Redis.KeepsFiles {
		return fmt.Errorf("%s holds Redis data, which this node does not load: start with --data-dir %s and run raftkv import %[1]s, or move the data away to start empty", ignored, dir)
	}
	if c.RedisFiles == "no" && files.IsKeptBy(dir) {
		c.Warnings = append(c.Warnings, "--redis-files is no, so "+files.Dump()+" and the AOF no longer follow this node's data: do not go back to Redis with them")
	}
	if c.RedisFiles == "auto" && !c.Redis.KeepsFiles {
		c.warnOfIgnoredFiles()
	}
	if aof := files.AOF(); aof != "" && !files.AppendOnly && (c.Redis.KeepsFiles || chosen) && !isDataDir(dir) {
		c.Warnings = append(c.Warnings, aof+" is not loaded, as in Redis, because appendonly is no")
	}
	for _, name := range []string{"appenddirname", "appendfilename"} {
		if d, ok := r.Settings[name]; ok && !(c.Redis.KeepsFiles && files.AppendOnly) {
			r.Unused[name] = d
		}
	}
	if d, ok := r.Settings["dbfilename"]; ok && !c.Redis.KeepsFiles && !chosen {
		r.Unused[d.Name] = d
	}
	return nil
}

// warnOfIgnoredFiles warns if Redis would load data that this node does not keep.
func (c *Config) warnOfIgnoredFiles() {
	files := c.Redis.Files
	source := files.Source()
	if source == "" || source == (redisfiles.Layout{Dir: files.Dir}).Dump() && isDataDir(files.Dir) { // SAVE writes this name into a data directory
		return
	}
	if _, err := os.Lstat(source); errors.Is(err, fs.ErrPermission) && !c.Redis.AsServer { // the working directory is arbitrary
		return
	}
	owner := "Redis's data"
	if keeper, _ := files.DataDir(); keeper != "" && isDataDir(keeper) { // only a hint
		owner = "the data of the node in " + keeper
	}
	c.Warnings = append(c.Warnings, source+" holds "+owner+", which this node neither loads nor updates: start with --redis-files yes to take it over, or with --redis-files no to silence this warning")
}

func (c *Config) dataDirOrDefault() string {
	if c.DataDir == "" {
		return defaultDataDir(c.NodeID)
	}
	return c.DataDir
}
