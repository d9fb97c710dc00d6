// Package redisfiles manages the files that Redis keeps in its directory, on behalf of a node that
// replaces Redis. It finds the data that Redis would load, tells the node's files from another
// server's, and replaces files so that a crash at any step loses nothing. It does not know what the
// files contain. See DESIGN.md.
package redisfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cmd/internal/importer/aof"
)

// ReplacingSuffix ends the name of a node's former data directory while Redis's data is loaded into the new one.
const ReplacingSuffix = ".replacing"

// Layout holds the directives that locate Redis's files. An empty field means Redis's default.
type Layout struct {
	Dir, DBFilename, AppendDirname, AppendFilename string
	AppendOnly                                     bool
}

// Source returns the path of the data that a first start loads, or "" if there is none.
func (l Layout) Source() string {
	if path := l.AOF(); path != "" && l.AppendOnly {
		return path
	}
	if hasContent(l.Dump()) {
		return l.Dump()
	}
	return ""
}

// AOF returns the manifest or single file that Redis loads with appendonly yes, or "" if there is
// none. If only the manifest is missing, AOF still returns its path, so that loading fails.
// Source: redis/src/aof.c:loadAppendOnlyFiles.
func (l Layout) AOF() string {
	listed, _ := aof.Files(l.manifest()) // loading reports a bad manifest
	moved := filepath.Join(l.aofDir(), filepath.Base(l.single()))
	upgrading := slices.Equal(listed, []string{moved}) && !exists(moved)
	parts, _ := l.aofParts() // Open reports an unreadable directory
	switch {
	case exists(l.single()) && (upgrading || !exists(l.manifest())):
		return l.single()
	case exists(l.manifest()) || len(parts) > 0:
		return l.manifest()
	}
	return ""
}

// Dump returns the path of the RDB file.
func (l Layout) Dump() string { return filepath.Join(l.Dir, cmp.Or(l.DBFilename, "dump.rdb")) }

// Prefixes returns how the names in Dir begin that Redis or the node must be able to write.
func (l Layout) Prefixes() []string {
	return []string{filepath.Base(l.Dump()), filepath.Base(l.single()), filepath.Base(l.aofDir()), filepath.Base(l.recordPath())}
}

// single returns the path of the AOF as Redis wrote it before 7.0.
func (l Layout) single() string {
	return filepath.Join(l.Dir, cmp.Or(l.AppendFilename, "appendonly.aof"))
}

func (l Layout) aofDir() string {
	return filepath.Join(l.Dir, cmp.Or(l.AppendDirname, "appendonlydir"))
}

func (l Layout) manifest() string {
	return filepath.Join(l.aofDir(), filepath.Base(l.single())+".manifest")
}

var partSuffix = regexp.MustCompile(`^\.\d+\.(base\.rdb|base\.aof|incr\.aof)$`)

// aofParts returns the AOF's files in aofDir, other than the manifest. Several servers may share
// that directory.
func (l Layout) aofParts() (paths []string, err error) {
	entries, err := os.ReadDir(l.aofDir())
	if isMissing(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	listed, _ := aof.Files(l.manifest()) // the names below cover a bad manifest
	name := filepath.Base(l.single())
	for _, e := range entries {
		path := filepath.Join(l.aofDir(), e.Name())
		suffix, named := strings.CutPrefix(e.Name(), name)
		if slices.Contains(listed, path) || named && (suffix == "" || partSuffix.MatchString(suffix)) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// DataDir returns the data directory of the node that keeps these files, or "" if no node does.
func (l Layout) DataDir() (string, error) {
	r, err := l.readRecord()
	if err != nil || r.DataDir == "" || filepath.IsAbs(r.DataDir) {
		return r.DataDir, err
	}
	return filepath.Join(l.Dir, r.DataDir), nil
}

// IsKeptBy reports whether the node with the given data directory keeps these files.
func (l Layout) IsKeptBy(dataDir string) bool {
	r, err := l.readRecord()
	return err == nil && r.DataDir == l.nameOf(dataDir)
}

// nameOf returns dataDir relative to l.Dir if it is inside, so that a volume may be mounted anywhere.
func (l Layout) nameOf(dataDir string) string {
	dir, _ := filepath.Abs(l.Dir) // without a working directory, opening any file fails too
	full, _ := filepath.Abs(dataDir)
	if inside, err := filepath.Rel(dir, full); err == nil && filepath.IsLocal(inside) {
		return inside
	}
	return full
}

// UnusedName returns prefix, or prefix with a number if that path exists.
func UnusedName(prefix string) string {
	path := prefix
	for n := 2; ; n++ {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s-%d", prefix, n)
	}
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// exists reports whether path may exist. A path that cannot be examined may hide data.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !isMissing(err)
}

func hasContent(path string) bool {
	info, err := os.Stat(path)
	return exists(path) && (err != nil || info.IsDir() || info.Size() > 0)
}
