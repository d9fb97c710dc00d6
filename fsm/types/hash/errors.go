package hash

import "github.com/raftkv/raftkv/resp"

// Errors of the hash commands, with Redis's texts.
const (
	errHashNotInteger  resp.Error = "ERR hash value is not an integer"
	errHashNotFloat    resp.Error = "ERR hash value is not a float"
	errValueNaNOrInf   resp.Error = "ERR value is NaN or Infinity"
	errNoFields        resp.Error = "ERR Mandatory argument FIELDS is missing or not at the right position"
	errFieldCount      resp.Error = "ERR The `numfields` parameter must match the number of arguments"
	errFieldsAboveZero resp.Error = "ERR Parameter `numFields` should be greater than 0"
	errFieldsPositive  resp.Error = "ERR Number of fields must be a positive integer"

	errFieldsMissing     resp.Error = "ERR missing FIELDS argument"
	errFieldsTwice       resp.Error = "ERR FIELDS keyword specified multiple times"
	errFieldsInvalid     resp.Error = "ERR invalid number of fields"
	errFewFields         resp.Error = "ERR wrong number of arguments"
	errNoExpireTime      resp.Error = "ERR missing expire time"
	errOneTimeOrKeep     resp.Error = "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"
	errOneTimeOrPersist  resp.Error = "ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified"
	errOneFieldCondition resp.Error = "ERR Only one of FXX or FNX arguments can be specified"
	errExpireNegative    resp.Error = "ERR invalid expire time, must be >= 0"
)

// errUnknownFieldOption returns the HGETEX and HSETEX error for an unknown option.
func errUnknownFieldOption(word []byte) resp.Error {
	return resp.Error("ERR unknown argument: " + resp.UntilNUL(word))
}

// Errors of HEXPIRE and its variants since Redis 8.
const (
	errFieldsTooShort  resp.Error = "ERR FIELDS requires at least numfields and one field argument"
	errFieldConditions resp.Error = "ERR Multiple condition flags specified"
)

// Errors of HIMPORT SET. After errNoFieldset, client libraries prepare the fieldset again.
const (
	errNoFieldset resp.Error = "ERR no such fieldset"
	errValueCount resp.Error = "ERR value count does not match fieldset field count"
)
