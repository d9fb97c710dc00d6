package redisconf

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// dataDirName starts the name of each data directory that DataDir chooses. Redis's directory often
// holds other files, whereas a data directory must be the node's own.
const dataDirName = "raftkv-data"

const defaultDump = "dump.rdb"

// HasDir reports whether dir names a directory other than the working directory. The stock
// redis.conf has "dir ./".
func (c *Config) HasDir() bool { return filepath.Clean(c.Value("dir")) != "." }

// DataDir returns the node's data directory. With a dir directive it depends on dir and dbfilename,
// which identify a dataset in Redis too. Otherwise it depends on the port, so that several servers
// can be started from one working directory.
func (c *Config) DataDir(port int) (string, error) {
	name := dataDirName
	if dump := cmp.Or(c.Value("dbfilename"), defaultDump); dump != defaultDump {
		name += "-" + strings.TrimSuffix(dump, ".rdb")
	}
	if !c.HasDir() {
		return name + "-" + strconv.Itoa(port), nil
	}
	// As in Redis, dir must exist. A missing directory may be an unmounted volume.
	dir := c.Value("dir")
	info, err := os.Stat(dir)
	if onPath, ok := errors.AsType[*fs.PathError](err); ok {
		return "", c.Settings["dir"].errorf("%q: %w", dir, onPath.Err)
	} else if err != nil || !info.IsDir() {
		return "", c.Settings["dir"].errorf("%q is not a directory", dir)
	}
	return filepath.Join(dir, name), nil
}

// CheckNoRedisData returns an error if dir holds data that Redis would load. Call it before
// creating dataDir, because the node would otherwise start empty.
func (c *Config) CheckNoRedisData(nodeID, dataDir string) error {
	exists := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && (info.IsDir() || info.Size() > 0)
	}
	in := func(setting, standard string) string {
		return filepath.Join(c.Value("dir"), cmp.Or(c.Value(setting), standard))
	}
	if strings.EqualFold(c.Value("appendonly"), "yes") { // Redis then ignores the RDB file, which may be older
		for _, aof := range []string{in("appenddirname", "appendonlydir"), in("appendfilename", "appendonly.aof")} {
			if exists(aof) {
				return fmt.Errorf("%s holds Redis data, which a node does not load at startup: start with --data-dir %s, then run raftkv import %[1]s", aof, dataDir)
			}
		}
	}
	if dump := in("dbfilename", defaultDump); exists(dump) {
		return fmt.Errorf("%s holds Redis data, which a node does not load at startup: run raftkv restore %[1]s --node-id %s --data-dir %s first, or move the file away to start empty",
			dump, nodeID, dataDir)
	}
	return nil
}

// DataDirsIn returns the paths in parent that DataDir would choose for some port or dbfilename.
func DataDirsIn(parent string) (paths []string) {
	entries, _ := os.ReadDir(parent) // the result is only a hint
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), dataDirName) {
			paths = append(paths, filepath.Join(parent, e.Name()))
		}
	}
	return paths
}
