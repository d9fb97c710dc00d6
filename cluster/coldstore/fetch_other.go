//go:build !linux

package coldstore

import "os"

// fetch needs Linux's RWF_NOWAIT.
func fetch(*os.File, []byte, int64) bool { return false }
