package uring

import "io"

// Isolated is like Isolate for a function that returns a result.
func Isolated[T any](fn func() (T, error)) (result T, err error) {
	Isolate(func() { result, err = fn() })
	return result, err
}

// IsolatedWriter runs each Write through Isolate.
type IsolatedWriter struct{ Writer io.Writer }

// Write implements io.Writer.
func (w IsolatedWriter) Write(b []byte) (int, error) {
	return Isolated(func() (int, error) { return w.Writer.Write(b) })
}
