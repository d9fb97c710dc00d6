//go:build !linux

package logstore

// directWriter is a stub: direct I/O is only used on Linux.
type directWriter struct{}

func (*directWriter) write(*osFile, []byte, int64) (done bool, err error) { return false, nil }

func (*directWriter) release() {}

func (*directWriter) close() error { return nil }

func (*directWriter) buffer(int64, int) []byte { return nil }

func (*directWriter) freeBuffer() {}
