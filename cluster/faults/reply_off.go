//go:build !faults

package faults

// WrapReply returns done unchanged.
func WrapReply(command []byte, done func(reply []byte, err error)) func(reply []byte, err error) {
	return done
}
