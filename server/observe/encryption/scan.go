package encryption

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
)

const (
	// scanTimeout limits a scan. The next scan continues with the files that it has not read.
	scanTimeout = 30 * time.Minute
	// readers is the number of files that are read at once, to hide the latency of S3.
	readers = 16
	// maxDrained is the size up to which a file is read to its end, which keeps S3's connection open.
	maxDrained = 64 << 10
	// maxNamed limits the files that a node names individually.
	maxNamed = 100
)

// dataPrefixes are how plaintext backups and archive files begin. Other files in a store are ignored.
var dataPrefixes = []string{"REDIS", "VALKEY", "RKVARCH"}

// scanner reads a node's file headers in the background, because an archive may have a million files.
type scanner struct {
	cfg Config

	mu     sync.Mutex
	latest *scan // guarded by mu; nil before the first request

	// known holds the results for each of Config.Stores. It is owned by the running scan.
	known []map[store.Info]content
}

// scan is one pass over all files.
type scan struct {
	began  time.Time
	done   chan struct{}
	report nodeReport // complete once done is closed
}

// content is what a file's header reveals.
type content struct {
	isData bool
	key    keyring.ID
}

// result returns the report of a scan that began at most maxAge ago, or says that none has finished.
func (s *scanner) result(ctx context.Context, maxAge time.Duration) nodeReport {
	ctx, cancel := context.WithTimeout(ctx, scanWait)
	defer cancel()
	for oldest := time.Now().Add(-maxAge); ; {
		current := s.start(oldest)
		select {
		case <-current.done:
			if !current.began.Before(oldest) {
				return current.report
			}
		case <-ctx.Done():
			return nodeReport{Scanning: true, Unknown: []string{"it is still reading its files"}}
		}
	}
}

// start returns the latest scan. It starts another if that has finished, and began before oldest.
func (s *scanner) start(oldest time.Time) *scan {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest != nil {
		select {
		case <-s.latest.done:
			if !s.latest.began.Before(oldest) {
				return s.latest
			}
		default:
			return s.latest
		}
	}
	next := &scan{began: time.Now(), done: make(chan struct{})}
	s.latest = next
	go func() {
		defer close(next.done)
		ctx, cancel := context.WithTimeout(context.Background(), scanTimeout)
		defer cancel()
		s.run(ctx, &next.report)
	}()
	return next
}

func (s *scanner) run(ctx context.Context, r *nodeReport) {
	data, err := s.cfg.DataFiles()
	r.fail(s.cfg.DataDir, err)
	for _, f := range data.Files {
		if f.Key == api.UnknownKey {
			r.fail(filepath.Join(s.cfg.DataDir, f.Path), errors.New("it is unreadable, or does not name its key"))
		} else if f.Leftover {
			r.addOther(keyring.ID(f.Key), filepath.Join(s.cfg.DataDir, f.Path))
		} else {
			r.add(Use{Key: keyring.ID(f.Key), Kind: Data, Place: s.cfg.DataDir})
		}
	}
	paths, err := s.cfg.OtherFiles()
	r.fail("Redis's files", err)
	for _, path := range paths {
		h, err := readHeader(ctx, store.Dir{Path: filepath.Dir(path)}, filepath.Base(path))
		if r.fail(path, err); len(h.Prefix) > 0 {
			r.addOther(h.Key, path)
		}
	}
	if s.known == nil {
		s.known = make([]map[store.Info]content, len(s.cfg.Stores))
	}
	for i, place := range s.cfg.Stores {
		s.known[i], err = scanStore(ctx, place, s.known[i])
		r.fail(place.Location(""), err)
		for f, c := range s.known[i] {
			if c.isData {
				r.add(Use{Key: c.key, Kind: Backups, Place: place.Location(""), Newest: f.Modified})
			}
		}
	}
}

// scanStore classifies the files in s, as far as it can. It reads only those that are not in known.
func scanStore(ctx context.Context, s store.Store, known map[store.Info]content) (map[store.Info]content, error) {
	files, err := s.Scan(ctx, "")
	if err != nil {
		return nil, err
	}
	found, unread := make(map[store.Info]content, len(files)), make(chan store.Info, len(files))
	for _, f := range files {
		if c, ok := known[f]; ok {
			found[f] = c
		} else if f.Size > 0 { // S3 lists a subdirectory as an empty file
			unread <- f
		}
	}
	close(unread)
	var mu sync.Mutex // guards found and err
	var wg sync.WaitGroup
	for range readers {
		wg.Go(func() {
			for f := range unread {
				h, readErr := readHeader(ctx, s, f.Name)
				mu.Lock()
				if err = cmp.Or(err, readErr); readErr == nil {
					found[f] = content{h.Encrypted || slices.ContainsFunc(dataPrefixes, func(p string) bool { return bytes.HasPrefix(h.Prefix, []byte(p)) }), h.Key}
				}
				mu.Unlock()
				if readErr != nil { // so that an outage ends the scan soon
					return
				}
			}
		})
	}
	wg.Wait()
	return found, err
}

// readHeader returns the zero Header for a file that is gone, or that no key could decrypt.
func readHeader(ctx context.Context, s store.Store, name string) (agefile.Header, error) {
	in, size, err := s.Open(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return agefile.Header{}, nil
	} else if err != nil {
		return agefile.Header{}, err
	}
	defer in.Close()
	h, err := agefile.ReadHeader(in)
	switch {
	case errors.Is(err, agefile.ErrDamaged):
		return agefile.Header{}, nil
	case err != nil:
		return agefile.Header{}, fmt.Errorf("%s: %w", name, err)
	case h.Encrypted && h.Key == "":
		return agefile.Header{}, fmt.Errorf("another program has encrypted %s, which does not name its key: move it away", name)
	case size <= maxDrained:
		_, _ = io.Copy(io.Discard, in) // only an optimization
	}
	return h, ctx.Err()
}

func (r *nodeReport) fail(place string, err error) {
	if err != nil {
		r.Unknown = append(r.Unknown, fmt.Sprintf("cannot check %s: %v", place, err))
	}
}

// add counts one file.
func (r *nodeReport) add(u Use) {
	i := slices.IndexFunc(r.Uses, func(v Use) bool { return v.Key == u.Key && v.Kind == u.Kind && v.Place == u.Place })
	if i < 0 {
		i, r.Uses = len(r.Uses), append(r.Uses, u)
	}
	if r.Uses[i].Files++; u.Newest.After(r.Uses[i].Newest) {
		r.Uses[i].Newest = u.Newest
	}
}

func (r *nodeReport) addOther(key keyring.ID, path string) {
	if slices.ContainsFunc(r.Uses, func(u Use) bool { return u.Key == key && u.Place == path }) { // Redis's dir may be the data directory
		return
	}
	if len(r.Uses) >= maxNamed {
		path = "other places"
	}
	r.add(Use{Key: key, Kind: Other, Place: path})
}
