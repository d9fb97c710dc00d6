package json

// The errors that the external tests expect.
const (
	ErrDepth       = errDepth
	ErrOverflow    = errOverflow
	ErrPathLimit   = errPathLimit
	ErrTooLarge    = errTooLarge
	ErrTooMuchWork = errTooMuchWork
)
