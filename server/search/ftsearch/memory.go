package ftsearch

import "reflect"

// Memory is the free memory of the node.
type Memory interface {
	// Reserve accounts for bytes that a query is about to allocate, and returns an error if they do not fit.
	// They are not set aside for later: the next call sees only what has been allocated.
	Reserve(bytes int) error
}

// Grow is like slices.Grow, but first reserves the new array. After an error it returns s.
func Grow[T any](m Memory, s []T, n int) ([]T, error) {
	if cap(s)-len(s) >= n {
		return s, nil
	}
	size := max(len(s)+n, cap(s)+cap(s)/2)
	if err := m.Reserve(size * sizeOf[T]()); err != nil {
		return s, err
	}
	return append(make([]T, 0, size), s...), nil
}

func sizeOf[T any]() int { return int(reflect.TypeFor[T]().Size()) }
