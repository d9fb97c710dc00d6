package resp

// Errors of the conditional string commands and of MSETEX.
const (
	ErrDigestLength    Error = "ERR must be exactly 16 hexadecimal characters"
	ErrDelExCondition  Error = "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"
	ErrDelExType       Error = "ERR Key should be of string type if conditions are specified"
	ErrMSetExNumKeys   Error = "ERR invalid numkeys value"
	ErrMSetExPairCount Error = "ERR wrong number of key-value pairs"
)

// INCREX errors.
const (
	ErrIncrementInfinite Error = "ERR BYFLOAT increment cannot be Infinity"
	ErrValueInfinite     Error = "ERR value cannot be Infinity"
	ErrBoundsOrder       Error = "ERR LBOUND can't be greater than UBOUND"
	ErrENXWithoutExpiry  Error = "ERR ENX flag requires an expiration"
	ErrAppliedOverflow   Error = "ERR applied increment would overflow"
	ErrAppliedInfinite   Error = "ERR applied increment would be Infinity"
)

// Errors of HEXPIRE and its variants since Redis 8.
const (
	ErrFieldsTooShort  Error = "ERR FIELDS requires at least numfields and one field argument"
	ErrFieldConditions Error = "ERR Multiple condition flags specified"
)

// Errors for an option of another scan command.
const (
	ErrNoValues Error = "ERR NOVALUES option can only be used in HSCAN"
	ErrNoScores Error = "ERR NOSCORES option can only be used in ZSCAN"
)

// BYPOLYGON errors.
const (
	ErrGeoVertexCount Error = "ERR invalid number of vertices"
	ErrGeoFewVertices Error = "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"
)

// NotInteger returns the INCREX error for the named argument.
func NotInteger(name string) Error {
	return Error("ERR " + name + " is not an integer or out of range")
}

// NotFloat is like NotInteger, for BYFLOAT.
func NotFloat(name string) Error { return Error("ERR " + name + " is not a valid float") }

// BitOpSources returns the error for a BITOP operator that compares its first source with the
// others.
func BitOpSources(op string) Error {
	return Error("ERR BITOP " + op + " must be called with at least two source keys.")
}

// UnsupportedFamily returns the error for a command of a data type or module that RaftKV lacks. It
// starts like UnknownCommand, because clients probe for features with that text.
func UnsupportedFamily(name []byte, family string) Error {
	return Error("ERR unknown command '" + clip(name, maxQuote) + "': RaftKV does not support " + family)
}
