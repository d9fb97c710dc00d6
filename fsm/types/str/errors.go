package str

import "github.com/raftkv/raftkv/resp"

// Errors of the string, bitmap and HyperLogLog commands, with Redis's texts.
const (
	errOffsetRange   resp.Error = "ERR offset is out of range"
	errDecrOverflow  resp.Error = "ERR decrement would overflow"
	errLCSNotStrings resp.Error = "ERR The specified keys must contain string values"
	errLCSLenAndIdx  resp.Error = "ERR If you want both the length and indexes, please just use IDX."
	errBitValue      resp.Error = "ERR bit is not an integer or out of range"
	errBitArgument   resp.Error = "ERR The bit argument must be 1 or 0."
	errBitOpNot      resp.Error = "ERR BITOP NOT must be called with a single source key."
	errBitfieldType  resp.Error = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	errBitfieldRO    resp.Error = "ERR BITFIELD_RO only supports the GET subcommand"
	errOverflowType  resp.Error = "ERR Invalid OVERFLOW type specified"
	errNotHLL        resp.Error = "WRONGTYPE Key is not a valid HyperLogLog string value."
	errCorruptHLL    resp.Error = "INVALIDOBJ Corrupted HLL object detected"
	errNoSuchHLL     resp.Error = "ERR The specified key does not exist"
	errHLLNotSparse  resp.Error = "ERR HLL encoding is not sparse"
)

// errUnknownPFDebug returns the error for an unknown PFDEBUG subcommand.
func errUnknownPFDebug(word []byte) resp.Error {
	return resp.Error("ERR Unknown PFDEBUG subcommand '" + resp.UntilNUL(word) + "'")
}

// Errors of the conditional string commands and of MSETEX.
const (
	errDigestLength    resp.Error = "ERR must be exactly 16 hexadecimal characters"
	errDelExCondition  resp.Error = "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"
	errDelExType       resp.Error = "ERR Key should be of string type if conditions are specified"
	errMSetExNumKeys   resp.Error = "ERR invalid numkeys value"
	errMSetExPairCount resp.Error = "ERR wrong number of key-value pairs"
)

// INCREX errors.
const (
	errIncrementInfinite resp.Error = "ERR BYFLOAT increment cannot be Infinity"
	errValueInfinite     resp.Error = "ERR value cannot be Infinity"
	errBoundsOrder       resp.Error = "ERR LBOUND can't be greater than UBOUND"
	errENXWithoutExpiry  resp.Error = "ERR ENX flag requires an expiration"
	errAppliedOverflow   resp.Error = "ERR applied increment would overflow"
	errAppliedInfinite   resp.Error = "ERR applied increment would be Infinity"
)

// errNotInteger returns the INCREX error for the named argument.
func errNotInteger(name string) resp.Error {
	return resp.Error("ERR " + name + " is not an integer or out of range")
}

// errNotFloat is like errNotInteger, for BYFLOAT.
func errNotFloat(name string) resp.Error { return resp.Error("ERR " + name + " is not a valid float") }

// errBitOpSources returns the error for a BITOP operator that compares its first source with the
// others.
func errBitOpSources(op string) resp.Error {
	return resp.Error("ERR BITOP " + op + " must be called with at least two source keys.")
}
