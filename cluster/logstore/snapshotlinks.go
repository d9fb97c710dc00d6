package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// The content of a snapshot may refer to other files. Its writer then puts hard links to them in the snapshot's link
// directory, and syncs that before it closes the sink. The directory is deleted after the snapshot.

const linkDirSuffix = ".cold"

// Linker is implemented by the sinks that Snapshots.Create returns.
type Linker interface {
	// LinkDir returns the path of the snapshot's link directory, which does not exist yet.
	LinkDir() string
}

// LinkDir implements Linker.
func (k *sink) LinkDir() string { return k.store.LinkDir(k.id) }

// LinkDir returns the path of a snapshot's link directory, which need not exist.
func (s *Snapshots) LinkDir(id string) string { return filepath.Join(s.dir, id+linkDirSuffix) }

func (s *Snapshots) hasLinks(id string) bool {
	_, err := os.Stat(s.LinkDir(id))
	return err == nil
}

// removeLinks deletes a link directory. Its files are not truncated first, because they have other names.
func (s *Snapshots) removeLinks(id string) {
	if err := s.disk.root.RemoveAll(id + linkDirSuffix); err != nil {
		s.logger.Warn("cannot remove the cold files of an old snapshot", "error", err)
	}
}

// removeLeftoverLinks deletes the link directories of snapshots that do not exist.
func (s *Snapshots) removeLeftoverLinks(entries []os.DirEntry) {
	for _, e := range entries {
		id, is := strings.CutSuffix(e.Name(), linkDirSuffix)
		if _, err := parseID(id); is && err == nil && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == id+snapshotSuffix }) {
			s.removeLinks(id)
		}
	}
}

// copyLinks gives the snapshot with ID to the links of another.
func (s *Snapshots) copyLinks(from, to string) error {
	entries, err := os.ReadDir(s.LinkDir(from))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.Mkdir(s.LinkDir(to), dirMode)
	}
	for i := 0; i < len(entries) && err == nil; i++ {
		err = os.Link(filepath.Join(s.LinkDir(from), entries[i].Name()), filepath.Join(s.LinkDir(to), entries[i].Name()))
	}
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDir(s.LinkDir(to)), atomicfile.SyncDir(s.dir))
}

// SoleLinkBytes returns the size of the files that only the newest snapshot keeps on disk.
func (s *Snapshots) SoleLinkBytes() (total int64) {
	ids, _ := s.ids()
	if len(ids) == 0 {
		return 0
	}
	entries, _ := os.ReadDir(s.LinkDir(ids[0].String()))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Sys().(*syscall.Stat_t).Nlink == 1 {
			total += info.Size()
		}
	}
	return total
}
