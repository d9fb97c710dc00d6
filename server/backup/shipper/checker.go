package shipper

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
	"github.com/raftkv/raftkv/server/backup/store"
)

const (
	// rereadAfter is when a file is verified again although the listing shows no change.
	rereadAfter = 24 * time.Hour
	// A check reads at most readRate bytes a second, and pauses for readPause after each file.
	readRate  = 32 << 20
	readPause = 20 * time.Millisecond
	// A check starts no file after maxCheckTime, or after maxReadErrors files that it could not read.
	maxCheckTime  = time.Minute
	maxReadErrors = 8
)

// checker verifies files and remembers the results. It is safe for concurrent use.
type checker struct {
	store store.Store
	seed  maphash.Seed

	mu      sync.Mutex
	results map[uint64]result // by key; guarded by mu
	keyErr  error             // of the file that was last found to be locked; guarded by mu
}

type result struct {
	at   int64 // Unix seconds; 0 if the file has not been read
	lost bool
	// locked is set if the file needs a key that this node lacks. Such a file is neither lost nor verified.
	locked bool
}

func (r result) olderThan(d time.Duration) bool { return time.Since(time.Unix(r.at, 0)) > d }

func newChecker(s store.Store) *checker {
	return &checker{store: s, seed: maphash.MakeSeed(), results: make(map[uint64]result)}
}

// key identifies a version of a file in little memory.
func (k *checker) key(f store.Info) uint64 {
	return maphash.String(k.seed, fmt.Sprint(f.Name, " ", f.Size, f.Modified.UnixNano()))
}

func (k *checker) result(f store.Info) result {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.results[k.key(f)]
}

func (k *checker) verify(ctx context.Context, f archive.File, info store.Info, pace io.Writer) error {
	err := archive.Verify(ctx, k.store, f, pace)
	if r := (result{time.Now().Unix(), archive.IsLost(err), agefile.IsMissingKey(err)}); err == nil || r.lost || r.locked {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.results[k.key(info)] = r; r.locked {
			k.keyErr = err
		}
	}
	return err
}

// readBack verifies a base that was just written.
func (k *checker) readBack(ctx context.Context, f archive.File, pace io.Writer) error {
	found, err := k.store.Scan(ctx, f.Name())
	if err != nil || len(found) == 0 {
		return cmp.Or(err, fmt.Errorf("%s is not listed after it was written", k.store.Location(f.Name())))
	}
	return k.verify(ctx, f, found[0], pace)
}

// survey is the outcome of a check.
type survey struct {
	*archive.Listing                // without the files that are known to be lost
	first            archive.Point  // the first base, even if it is lost
	verified         []archive.File // bases, by index
	damage           []error        // what this check discovered
	complete         bool           // no file is due to be read
	err              error          // why a file could not be read
}

// check lists a cluster's files up to an index, and reads those that are new, changed or due. Bases come
// first, and then the newest segments. It fails only if the store cannot be listed.
func (k *checker) check(ctx context.Context, cluster string, last uint64) (*survey, error) {
	listed, err := k.store.Scan(ctx, cluster)
	if err != nil {
		return nil, err
	}
	infos := make(map[string]store.Info, len(listed))
	for _, f := range listed {
		infos[f.Name] = f
	}
	s := &survey{Listing: archive.NewListing(k.store, cluster, slices.Collect(maps.Keys(infos))), complete: true}
	// The listing may show only some of the files that were written meanwhile.
	if s.Exclude(func(f archive.File) bool { return f.Base && f.Last.Index > last || !f.Base && f.After >= last }); len(s.Bases) > 0 {
		s.first = s.Bases[0].Last
	}
	began, failures := time.Now(), 0
	for _, f := range slices.Backward(slices.Concat(s.Segments, s.Bases)) {
		info := infos[f.Name()]
		if !k.result(info).olderThan(rereadAfter) {
			continue
		}
		if time.Since(began) > maxCheckTime || failures == maxReadErrors || ctx.Err() != nil {
			s.complete = false
			break
		}
		if err := k.verify(ctx, f, info, throttle{ctx}); archive.IsLost(err) {
			s.damage = append(s.damage, err)
		} else if err != nil && !agefile.IsMissingKey(err) {
			s.err, s.complete, failures = err, false, failures+1
		}
		if sleep.For(ctx, readPause); !f.Base {
			sleep.For(ctx, readTime(info.Size))
		}
	}
	s.Exclude(func(f archive.File) bool { return k.result(infos[f.Name()]).lost })
	s.verified = slices.DeleteFunc(slices.Clone(s.Bases), func(f archive.File) bool {
		r := k.result(infos[f.Name()])
		return r.at == 0 || r.locked
	})
	locked := slices.ContainsFunc(listed, func(f store.Info) bool { return k.result(f).locked })
	k.mu.Lock()
	defer k.mu.Unlock()
	if locked {
		s.err, s.complete = cmp.Or(s.err, k.keyErr), false
	}
	maps.DeleteFunc(k.results, func(_ uint64, r result) bool { return r.olderThan(2 * rereadAfter) })
	return s, nil
}

// throttle discards its input at readRate.
type throttle struct{ ctx context.Context }

func (t throttle) Write(b []byte) (int, error) {
	sleep.For(t.ctx, readTime(int64(len(b))))
	return len(b), t.ctx.Err()
}

func readTime(bytes int64) time.Duration { return time.Duration(bytes) * time.Second / readRate }
