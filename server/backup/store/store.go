// Package store writes files to a directory or to S3-compatible storage. A file appears under its
// final name only once it is complete and durable. The package does not interpret file contents.
package store

import (
	"context"
	"io"
	"strings"
	"time"
)

// Unfinished is the suffix of a file that is being written or whose writer crashed.
const Unfinished = ".part"

// Store is a flat collection of files.
type Store interface {
	// Create starts a file of approximately size bytes. List shows it immediately, with the
	// Unfinished suffix. An existing file of the same name remains until Commit.
	Create(ctx context.Context, name string, size int64) (File, error)
	// Put atomically and durably creates or replaces a small file.
	Put(ctx context.Context, name string, content []byte) error
	// Open returns a file and its size. If there is no such file, the error wraps fs.ErrNotExist.
	Open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// Size is like Open for the size alone, and needs only the permission to list files.
	Size(ctx context.Context, name string) (int64, error)
	// List returns the names that start with prefix.
	List(ctx context.Context, prefix string) ([]string, error)
	// Scan is like List, and also describes the files.
	Scan(ctx context.Context, prefix string) ([]Info, error)
	// RemoveAll removes finished files, roughly in order. It continues past a file that cannot be removed.
	RemoveAll(ctx context.Context, names []string) error
	// Remove removes a finished or unfinished file. A missing file is not an error.
	Remove(ctx context.Context, name string) error
	// Location returns a file's path or URL, for display.
	Location(name string) string
}

// Info describes a file.
type Info struct {
	Name     string
	Size     int64
	Modified time.Time
}

// File is a file being written.
type File interface {
	io.Writer
	// Commit makes the file durable under its final name.
	Commit() error
	// Abort discards the file, even if the context is done. It is a no-op after a successful
	// Commit.
	Abort()
}

// IsS3 reports whether location is an s3:// URL.
func IsS3(location string) bool { return strings.HasPrefix(location, s3Scheme) }
