// Package store keeps files in a directory or in S3-compatible storage. A file gets its name only
// once it is whole and durable. The package does not know what the files hold.
package store

import (
	"context"
	"io"
	"strings"
)

// Unfinished ends the name of a file that is being written, or whose writer has died.
const Unfinished = ".part"

// Store is a directory, or its like in a bucket.
type Store interface {
	// Create begins a file of about this many bytes. List shows it at once, as Unfinished. An older
	// file of that name stays until Commit.
	Create(ctx context.Context, name string, size int64) (File, error)
	// Open returns a file and its size.
	Open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// List returns the names that begin with a prefix.
	List(ctx context.Context, prefix string) ([]string, error)
	// Remove removes a file, also an unfinished one. It is no error if there is none.
	Remove(ctx context.Context, name string) error
	// Where is the path or URL of a file, for people.
	Where(name string) string
}

// File is a file that is being written.
type File interface {
	io.Writer
	// Commit makes the file durable and gives it its name.
	Commit() error
	// Abort removes what was written. It works after the end of the context too, and does nothing
	// after a Commit that succeeded.
	Abort()
}

// IsS3 says whether a place is meant as a URL such as s3://bucket/path.
func IsS3(place string) bool { return strings.HasPrefix(place, s3Scheme) }
