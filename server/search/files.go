package search

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// graphSuffix ends the names of the files. Package datadir recognizes it when it reports which files are encrypted.
const graphSuffix = ".graph"

// sizeFile holds the memory of all indexes in bytes, as a decimal number.
const sizeFile = "size"

// graphFiles keeps one file of saved graphs per index name, and the sizeFile. A node works without them, so errors are
// logged, not returned.
type graphFiles struct {
	dir      string
	keys     *keyring.Keyring // nil means plaintext
	diskFull func() bool
	log      *slog.Logger

	mu sync.Mutex // serializes changes to the directory
}

func fileName(index string) string {
	sum := sha256.Sum256([]byte(index))
	return hex.EncodeToString(sum[:16]) + graphSuffix
}

func (g *graphFiles) path(index string) string { return filepath.Join(g.dir, fileName(index)) }

func (g *graphFiles) exists(index string) bool {
	_, err := os.Stat(g.path(index))
	return err == nil
}

// size returns the length of an index's file, or 0 if there is none.
func (g *graphFiles) size(index string) int64 {
	info, err := os.Stat(g.path(index))
	if err != nil {
		return 0
	}
	return info.Size()
}

// list returns the names of all files.
func (g *graphFiles) list() (names []string) {
	entries, _ := os.ReadDir(g.dir) // the directory exists only once a graph was saved
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// load passes the file of an index, if there is one, to read.
func (g *graphFiles) load(index string, read func(io.Reader) error) {
	switch err := g.read(g.path(index), read); {
	case err == nil:
		g.log.Info("loaded the saved graph of a search index", "index", index)
	case !errors.Is(err, fs.ErrNotExist):
		g.log.Warn("cannot load the saved graph of a search index; building it again", "index", index, "error", err)
	}
}

// save replaces the file of an index, and reports whether it succeeded.
func (g *graphFiles) save(index string, write func(io.Writer) error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.write(g.path(index), write)
	if err != nil {
		g.log.Warn("cannot save the graph of a search index", "index", index, "error", err)
	}
	return err == nil
}

func (g *graphFiles) sizePath() string { return filepath.Join(g.dir, sizeFile) }

// saveSize replaces the sizeFile, or removes it if the size is negligible.
func (g *graphFiles) saveSize(bytes int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if bytes < minSizeDrift {
		g.remove(g.sizePath())
		return
	}
	err := g.write(g.sizePath(), func(w io.Writer) error {
		_, err := fmt.Fprintln(w, bytes)
		return err
	})
	if err != nil {
		g.log.Warn("cannot save the size of the search indexes", "error", err)
	}
}

// prune removes all graphs except those of the indexes that keep returns.
func (g *graphFiles) prune(keep func() []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	needed := map[string]bool{sizeFile: true}
	for _, index := range keep() {
		needed[fileName(index)] = true
	}
	for _, name := range g.list() {
		if !needed[name] {
			g.remove(filepath.Join(g.dir, name))
		}
	}
}

// rekey encrypts all files with the primary key, and removes those for which that fails.
func (g *graphFiles) rekey() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range g.list() {
		path := filepath.Join(g.dir, name)
		if filepath.Ext(name) != graphSuffix && name != sizeFile { // left by a crash
			g.remove(path)
			continue
		}
		if g.hasPrimaryKey(path) {
			continue
		}
		err := g.read(path, func(r io.Reader) error {
			return g.write(path, func(w io.Writer) error {
				_, err := io.Copy(w, r)
				return err
			})
		})
		if err != nil {
			g.log.Warn("cannot encrypt a saved graph with the first key; removing it", "file", path, "error", err)
			g.remove(path)
		}
	}
}

func (g *graphFiles) hasPrimaryKey(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	r := bufio.NewReader(f)
	if !isEncrypted(r) {
		return g.keys == nil
	}
	id, err := keyring.KeyOf(r)
	return err == nil && g.keys != nil && id == g.keys.Primary()
}

func isEncrypted(r *bufio.Reader) bool {
	prefix, _ := r.Peek(keyring.MagicSize) // a later read returns the error
	return keyring.IsEncrypted(prefix)
}

func (g *graphFiles) read(path string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r := bufio.NewReader(f)
	if !isEncrypted(r) {
		return read(r)
	}
	plain, err := g.keys.Decrypt(r)
	if err != nil {
		return err
	}
	return read(plain)
}

func (g *graphFiles) write(path string, write func(io.Writer) error) error {
	if g.diskFull() {
		return errors.New("the disk is nearly full")
	}
	if err := os.Mkdir(g.dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.OpenFile(path+atomicfile.TempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer g.remove(f.Name())
	defer f.Close() // in case write panics
	if err := errors.Join(g.encode(f, write), f.Sync(), f.Close()); err != nil {
		return err
	}
	return atomicfile.Rename(f.Name(), path)
}

func (g *graphFiles) encode(f *os.File, write func(io.Writer) error) error {
	if g.keys == nil {
		w := bufio.NewWriter(f)
		return errors.Join(write(w), w.Flush())
	}
	w, err := g.keys.Encrypt(f)
	if err != nil {
		return err
	}
	return errors.Join(write(w), w.Close())
}

func (g *graphFiles) remove(path string) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.log.Warn("cannot remove a saved graph", "error", err)
	}
}
