//go:build !linux

package logstore

import "os"

func datasync(f *os.File) error { return f.Sync() }

// reserve is a no-op; a full disk is reported when the file is written.
func reserve(*os.File, int64) error { return nil }
