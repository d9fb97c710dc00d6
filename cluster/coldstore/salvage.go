package coldstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/snapshot"
)

// SalvageAdvice names the command that saves what is intact in a data directory with damaged cold files.
func SalvageAdvice(dataDir string) string {
	return fmt.Sprintf("save the other keys with: raftkv recover --data-dir %s --drop-lost-keys lost-keys.txt", dataDir)
}

// Salvage passes a thin snapshot to load in its expanded form, with placeholders for the keys whose cold values cannot
// be read. It returns those keys.
func (s *Snapshots) Salvage(id string, load func(io.Reader) error) ([]snapshot.DamagedKey, error) {
	_, stored, _, err := s.OpenStored(id)
	if err != nil {
		return nil, err
	}
	defer stored.Close()
	m, err := s.measure(id, stored)
	if err != nil {
		return nil, err
	}
	opened, err := openRemaining(s.LinkDir(id), m.manifest)
	if err != nil {
		return nil, err
	}
	defer closeAll(opened)
	read := newScanner(func(number uint32) (*file, error) {
		if f := opened[number]; f != nil {
			return f, nil
		}
		return nil, ErrDamaged
	}).read
	damaged, err := snapshot.FindDamaged(stored, func(ref fsm.ColdRef) bool {
		_, err := read(ref)
		return err == nil
	})
	if err = errors.Join(err, stored.(logstore.Rewinder).Rewind()); err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(snapshot.ExpandWithout(w, stored, read, damaged))
	}()
	defer expanded{r, done}.Close()
	return damaged, load(r)
}

// openRemaining is like openCheckpoint, but omits the missing files and accepts those that are too short.
func openRemaining(dir string, manifest []byte) (map[uint32]*file, error) {
	infos, err := parseManifest(manifest)
	if err != nil {
		return nil, err
	}
	opened := make(map[uint32]*file, len(infos))
	for _, info := range infos {
		f := info.file()
		switch f.File, err = os.Open(filepath.Join(dir, fileName(info.Number))); {
		case err == nil:
			opened[info.Number] = f
		case !errors.Is(err, os.ErrNotExist):
			// A permission error or a lack of file descriptors does not mean that the file's values are lost.
			closeAll(opened)
			return nil, err
		}
	}
	return opened, nil
}

func parseManifest(manifest []byte) ([]fileInfo, error) {
	infos := make([]fileInfo, len(manifest)/binary.Size(fileInfo{}))
	if n, err := binary.Decode(manifest, binary.LittleEndian, infos); err != nil || n != len(manifest) {
		return nil, errors.New("the snapshot's list of cold files is invalid")
	}
	return infos, nil
}
