package shipper

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/server/backup/store"
)

// bucket is an in-memory store that counts its writes.
type bucket struct {
	mu     sync.Mutex
	files  map[string][]byte
	writes int
	reads  int // of bases and segments
}

func newBucket() *bucket { return &bucket{files: make(map[string][]byte)} }

func (b *bucket) with(fn func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn()
}

var errUnreachable = errors.New("connection refused")

// link is one node's connection to a bucket.
type link struct {
	*bucket
	down atomic.Bool
	// beforePut, if set, may delay or fail a Put.
	beforePut atomic.Pointer[func(name string) error]
}

func (l *link) do(fn func()) error {
	if l.down.Load() {
		return errUnreachable
	}
	l.with(fn)
	return nil
}

func (l *link) Put(_ context.Context, name string, content []byte) error {
	if hook := l.beforePut.Load(); hook != nil {
		if err := (*hook)(name); err != nil {
			return err
		}
	}
	return l.do(func() { l.files[name], l.writes = content, l.writes+1 })
}

func (l *link) Open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	var content []byte
	err := l.do(func() {
		if content = l.files[name]; !strings.HasSuffix(name, ".head") && !strings.HasSuffix(name, ".stop") {
			l.reads++
		}
	})
	if err == nil && content == nil {
		err = fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(content)), int64(len(content)), err
}

func (l *link) Size(ctx context.Context, name string) (int64, error) {
	_, size, err := l.Open(ctx, name)
	return size, err
}

func (l *link) List(_ context.Context, prefix string) (names []string, err error) {
	err = l.do(func() {
		for name := range l.files {
			if strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
	})
	return names, err
}

func (l *link) Remove(_ context.Context, name string) error {
	return l.do(func() { delete(l.files, name) })
}

func (l *link) Scan(ctx context.Context, prefix string) (files []store.Info, err error) {
	names, err := l.List(ctx, prefix)
	for _, name := range names {
		l.with(func() { files = append(files, store.Info{Name: name, Size: int64(len(l.files[name]))}) })
	}
	return files, err
}

func (l *link) RemoveAll(ctx context.Context, names []string) (err error) {
	for _, name := range names {
		err = errors.Join(err, l.Remove(ctx, name))
	}
	return err
}

func (l *link) Location(name string) string { return name }

func (l *link) Create(ctx context.Context, name string, _ int64) (store.File, error) {
	f := new(upload)
	f.commit = func() error { return l.Put(ctx, name, f.Bytes()) }
	return f, nil
}

type upload struct {
	bytes.Buffer
	commit func() error
}

func (u *upload) Commit() error { return u.commit() }
func (u *upload) Abort()        {}
