package redisconf

import (
	"cmp"
	"errors"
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
	name := c.DataDirName()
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

// DataDirName returns the name of the data directory inside Redis's directory.
func (c *Config) DataDirName() string {
	if dump := cmp.Or(c.Value("dbfilename"), defaultDump); dump != defaultDump {
		return dataDirName + "-" + strings.TrimSuffix(dump, ".rdb")
	}
	return dataDirName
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
