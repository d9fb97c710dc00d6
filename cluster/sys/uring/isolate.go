package uring

import "io"

// Isolated is Isolate for a function with a result.
func Isolated[T any](fn func() (T, error)) (result T, err error) {
	Isolate(func() { result, err = fn() })
	return result, err
}

// IsolatedWriter calls Writer through Isolate.
type IsolatedWriter struct{ Writer io.Writer }

// Write implements io.Writer.
func (w IsolatedWriter) Write(b []byte) (int, error) {
	return Isolated(func() (int, error) { return w.Writer.Write(b) })
}
