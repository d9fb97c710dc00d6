package json

import "github.com/raftkv/raftkv/resp"

// Errors of the JSON commands, with the texts of Redis 8.8. Some have no error code there either.
const (
	errWrongType    resp.Error = "Existing key has wrong Redis type"
	errNoKey        resp.Error = "ERR could not perform this operation on a key that doesn't exist"
	errNotUTF8      resp.Error = "Couldn't parse as UTF-8 string"
	errNotInteger   resp.Error = "Couldn't parse as integer"
	errNotAtRoot    resp.Error = "ERR new objects must be created at the root"
	errStaticPath   resp.Error = "Err wrong static path"
	errIndexRange   resp.Error = "ERR array index out of range"
	errIndexBounds  resp.Error = "ERR index out of bounds"
	errDepth        resp.Error = "ERR recursion limit exceeded"
	errOverflow     resp.Error = "ERR numeric overflow"
	errNotFinite    resp.Error = "ERR result is not a number"
	errBadNumber    resp.Error = "bad input number"
	errFormat       resp.Error = "ERR wrong format"
	errPrecision    resp.Error = "ERR invalid FPHA type"
	errReplyFormat  resp.Error = "ERR wrong reply format"
	errLegacyFormat resp.Error = "Legacy paths are supported only with FORMAT STRINGS"
	errProjection   resp.Error = "ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP"

	errNoPath   resp.Error = "ERR Path does not exist"
	errNoArray  resp.Error = "ERR Path does not exist or not an array"
	errNoBool   resp.Error = "ERR Path does not exist or not a bool"
	errNoNumber resp.Error = "ERR Path does not exist or does not contains a number"
	errNoObject resp.Error = "ERR Path does not exist or not an object"
	errNoString resp.Error = "ERR Path does not exist or not a string"

	errWantArray  resp.Error = "WRONGTYPE wrong type of path value - expected array"
	errWantObject resp.Error = "WRONGTYPE wrong type of path value - expected object"
	errWantString resp.Error = "WRONGTYPE wrong type of path value - expected string"
)

// Limits of the JSON commands that Redis does not have.
const (
	errTooLarge    resp.LimitError = "ERR the document would be larger than 256 MB"
	errPathLimit   resp.LimitError = "ERR the path is longer than 64 KB, or nests more than 64 filters and parentheses"
	errTooMuchWork resp.LimitError = "ERR the command needs too much work: use a more specific path, or split the command"
)
