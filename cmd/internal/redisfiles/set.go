package redisfiles

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// Set is the files of a Layout, as one node sees them. A node calls Open, then Decide if another
// server has written any, then Claim before it accepts writes, Replace for each save, and Release
// when it has stopped. A Set is not safe for concurrent use.
type Set struct {
	Layout
	// Reserve returns the number of bytes that Replace leaves free on disk; see store.Dir.
	Reserve func(total int64) int64
	// Keys, if set, makes Replace write age files, which Redis refuses to load.
	Keys *keyring.Keyring

	dataDir string // as in record
	record  record
	found   listing          // as of Open
	known   map[string]*file // by path; see examine
	model   fs.FileInfo      // the file whose mode and owner new files get, or nil
	decided bool             // record.Pending counts
	wasOwn  []string         // record.Own as of Open, even if that was another node's
	// crash, if set, is called between the steps that change the directory, and may abort them.
	crash func() error
}

// Open examines the files without changing them. cluster is the ID of the cluster that dataDir
// belongs to, if any.
func Open(l Layout, dataDir, cluster string) (s *Set, err error) {
	s = &Set{Layout: l, dataDir: l.nameOf(dataDir), known: map[string]*file{}}
	if s.record, err = l.readRecord(); err != nil {
		return nil, err
	}
	if s.wasOwn = s.record.Own; s.record.DataDir != s.dataDir {
		s.record.Own, s.record.Pending = nil, nil
	}
	if s.found, err = s.scan(); err != nil {
		return nil, err
	}
	if all := s.found.all(); len(all) > 0 {
		s.model = all[0].info
	}
	if p := s.record.Pending; p != nil && p.Cluster == cluster {
		s.decided = !slices.ContainsFunc(s.foreign(s.found), func(f *file) bool { return !slices.Contains(p.Files, f.fingerprint) })
	}
	return s, nil
}

// Changed returns the paths of the files that another server has written, unless Decide has covered them.
func (s *Set) Changed() (paths []string) {
	if s.decided {
		return nil
	}
	for _, f := range s.foreign(s.found) {
		paths = append(paths, f.path)
	}
	return paths
}

// Token identifies the content of the files, so that an operator's choice applies to them only.
func (s *Set) Token() string {
	sum := sha256.Sum256([]byte(strings.Join(fingerprints(s.found.all()), " ")))
	return fmt.Sprintf("%x", sum[:4])
}

// Behind reports whether a node has kept these files and did not leave them current.
func (s *Set) Behind() bool { return s.record.DataDir != "" && !s.record.Current }

// Server returns the server that the data came from, such as "redis 7.2.4", or "".
func (s *Set) Server() string { return s.record.Server }

// Data is what a first start loads.
type Data struct {
	Path string // empty if there is nothing to load
	// AOF is set if Path is a manifest or an AOF. Otherwise its first Size bytes are an RDB file.
	AOF  bool
	Size int64
	// Stale is set if a node wrote the data, and may have acknowledged writes since.
	Stale bool
}

// Data returns what a first start loads.
func (s *Set) Data() Data {
	wasOwn := func(f *file) bool { return s.Behind() && slices.Contains(s.wasOwn, f.fingerprint) }
	files, dump := s.found.aofData(), s.found.dump
	guarded := s.AppendOnly && len(files) == 1 && files[0].guarded
	switch {
	case s.AppendOnly && !guarded && len(files) == 1 && files[0].header.Encrypted: // a node's, so it has no commands
		return Data{Path: files[0].path, Size: files[0].size(), Stale: wasOwn(files[0])}
	case s.AppendOnly && !guarded && s.AOF() != "":
		return Data{Path: s.AOF(), AOF: true, Stale: len(files) == 1 && wasOwn(files[0])}
	case dump != nil: // Redis cannot load a guarded AOF, so only this file can have later writes
		return Data{Path: dump.path, Size: dump.size(), Stale: wasOwn(dump) || guarded && s.record.DataDir == ""}
	case guarded && files[0].size() > 0:
		return Data{Path: files[0].path, Size: files[0].size(), Stale: true}
	}
	return Data{}
}

// Decide records that Claim sets the files aside once the data directory belongs to cluster. loaded
// is what the node has loaded from them, if anything, and server wrote that. If the data directory
// then cannot be initialized, undo restores the directory.
func (s *Set) Decide(cluster string, loaded Data, server string) (undo func(), err error) {
	now, err := s.scan()
	if err != nil {
		return nil, err
	}
	if !slices.Equal(fingerprints(now.all()), fingerprints(s.found.all())) {
		return nil, fmt.Errorf("the files in %s are still changing: stop the other server first", s.Dir)
	}
	before, err := s.readRecord()
	if err != nil {
		return nil, err
	}
	into := UnusedName(filepath.Join(s.Dir, originalPrefix+time.Now().UTC().Format("20060102T150405Z")))
	s.record.DataDir, s.decided = s.dataDir, true
	s.record.Pending = &pending{
		Cluster: cluster, Files: fingerprints(now.all()), Into: filepath.Base(into), DumpLoaded: loaded.Path == s.Dump(), Server: server,
	}
	return func() {
		if s.record, s.decided = before, false; before.DataDir == "" {
			_ = os.Remove(s.recordPath()) // a leftover does not count, because its cluster does not exist
		} else {
			_ = s.writeRecord() // likewise
		}
	}, s.writeRecord()
}

// Claim carries out a decision, and marks the files as not current. It returns the directory into
// which it has set files aside, if any, and whether the files were current.
func (s *Set) Claim() (keptIn string, wasCurrent bool, err error) {
	s.removeUnfinished()
	if p := s.record.Pending; s.decided {
		keptIn = filepath.Join(s.Dir, p.Into)
		if err := s.setAside(keptIn, p.DumpLoaded); err != nil {
			return "", false, fmt.Errorf("cannot move Redis's files to %s: %w", keptIn, err)
		}
		if s.record.Own = nil; p.DumpLoaded && s.found.dump != nil {
			s.record.Own = []string{s.found.dump.fingerprint}
		}
		s.record.Watched = s.sizesIn(keptIn)
		if p.Server != "" {
			s.record.Server = p.Server
		}
	}
	wasCurrent = s.record.Current && !s.decided && s.found.dump != nil
	s.record.DataDir, s.record.Current, s.record.Pending, s.decided = s.dataDir, false, nil, false
	s.record.HasAOF = s.record.HasAOF || s.AppendOnly
	if err := s.writeRecord(); err != nil {
		return "", false, err
	}
	return keptIn, wasCurrent, s.guardAOF()
}

// Release marks the files as current, so that Redis loads them. The last Replace must have written
// every acknowledged write to the file that Redis loads.
func (s *Set) Release() error {
	if err := s.guardAOF(); err != nil { // Redis may have tried to start meanwhile
		return err
	}
	if s.AppendOnly {
		f, err := s.examine(s.single())
		if err == nil && (f == nil || f.size() == 0) {
			err = fmt.Errorf("%s has been removed", s.single())
		}
		if err == nil {
			err = s.edit(f.path, func(out *os.File) error { return out.Truncate(f.size()) })
		}
		if err != nil {
			return err
		}
	}
	s.record.Current = true
	return s.writeRecord()
}

// Orphan returns the path of an AOF that has grown since it was set aside, or "". A server that still has the
// file open acknowledges writes that nothing will load.
func (s *Set) Orphan() string {
	for _, name := range slices.Sorted(maps.Keys(s.record.Watched)) {
		path := filepath.Join(s.Dir, name)
		if info, err := uring.Isolated(func() (fs.FileInfo, error) { return os.Stat(path) }); err == nil && info.Size() > s.record.Watched[name] {
			return path
		}
	}
	return ""
}

// sizesIn returns the value of record.Watched after setAside.
func (s *Set) sizesIn(dir string) map[string]int64 {
	sizes := map[string]int64{}
	for _, f := range present(append([]*file{s.found.single}, s.found.parts...)...) {
		if name, err := filepath.Rel(s.Dir, f.path); err == nil && !f.guarded {
			sizes[filepath.Join(filepath.Base(dir), name)] = f.info.Size()
		}
	}
	return sizes
}

// scanOwn is like scan, but fails if another server has written a file.
func (s *Set) scanOwn() (listing, error) {
	l, err := s.scan()
	if files := s.foreign(l); err == nil && len(files) > 0 {
		err = fmt.Errorf("another server has written %s: stop that server, and restart this node to choose which data to keep", files[0].path)
	}
	return l, err
}

// guardAOF leaves a single AOF that ends with a guard.
func (s *Set) guardAOF() error {
	l, err := s.scanOwn()
	if err == nil && (l.manifest != nil || len(l.parts) > 0) {
		if err = s.undoUpgrade(l); err == nil {
			l, err = s.scanOwn()
		}
	}
	switch f := l.single; {
	case err != nil:
		return err
	case f == nil && s.AppendOnly:
		return s.write(s.single(), []byte(guard))
	case f == nil || f.guarded:
		return nil
	default:
		return s.edit(f.path, func(out *os.File) error {
			_, err := out.WriteAt([]byte(guard), f.size())
			if err != nil { // part of a guard would look like another server's write
				err = errors.Join(err, out.Truncate(f.size()))
			}
			return err
		})
	}
}

// undoUpgrade moves the node's AOF back out of the directory into which Redis has moved it.
func (s *Set) undoUpgrade(l listing) error {
	if data := l.aofData(); len(data) > 0 && l.single == nil {
		if err := s.duplicate(data[0].path, s.single()); err != nil {
			return err
		}
	}
	return s.removeAOFDir(l)
}

// removeAOFDir removes the manifest, which switches Redis to the single AOF, and then the parts.
func (s *Set) removeAOFDir(l listing) error {
	for _, f := range present(append([]*file{l.manifest}, l.parts...)...) {
		if err := s.remove(f.path); err != nil {
			return err
		}
	}
	if info, err := os.Lstat(s.aofDir()); err == nil && info.IsDir() && s.AppendOnly {
		_ = os.Remove(s.aofDir()) // it may be a mount point, or hold other files
	}
	return nil
}

// setAside moves the files into dir. It can be repeated after a crash. No step leaves Redis
// part of an AOF: it finds the whole, or a guard.
func (s *Set) setAside(dir string, leaveDump bool) error {
	l := s.found
	for _, f := range l.all() {
		name, err := filepath.Rel(s.Dir, f.path)
		if to := filepath.Join(dir, name); err == nil && !(f.guarded && f.size() == 0) {
			if err = s.makeDirs(dir, filepath.Dir(to)); err == nil && !exists(to) {
				err = s.duplicate(f.path, to)
			}
		}
		if err != nil {
			return err
		}
	}
	if s.AppendOnly || l.single != nil {
		if err := s.write(s.single(), []byte(guard)); err != nil {
			return err
		}
	}
	if err := s.removeAOFDir(l); err != nil || l.dump == nil || leaveDump {
		return err
	}
	return s.remove(l.dump.path)
}

func (s *Set) writeRecord() error {
	data, err := json.Marshal(s.record)
	if err != nil {
		return err
	}
	return s.step(func() error { return atomicfile.Write(s.recordPath(), append(data, '\n')) })
}
