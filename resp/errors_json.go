package resp

// Errors of the JSON commands, with the texts of Redis 8.8. Some have no error code there either.
const (
	ErrJSONWrongType    Error = "Existing key has wrong Redis type"
	ErrJSONNoKey        Error = "ERR could not perform this operation on a key that doesn't exist"
	ErrJSONNotUTF8      Error = "Couldn't parse as UTF-8 string"
	ErrJSONNotInteger   Error = "Couldn't parse as integer"
	ErrJSONNotAtRoot    Error = "ERR new objects must be created at the root"
	ErrJSONStaticPath   Error = "Err wrong static path"
	ErrJSONIndexRange   Error = "ERR array index out of range"
	ErrJSONIndexBounds  Error = "ERR index out of bounds"
	ErrJSONDepth        Error = "ERR recursion limit exceeded"
	ErrJSONOverflow     Error = "ERR numeric overflow"
	ErrJSONNotFinite    Error = "ERR result is not a number"
	ErrJSONBadNumber    Error = "bad input number"
	ErrJSONFormat       Error = "ERR wrong format"
	ErrJSONPrecision    Error = "ERR invalid FPHA type"
	ErrJSONReplyFormat  Error = "ERR wrong reply format"
	ErrJSONLegacyFormat Error = "Legacy paths are supported only with FORMAT STRINGS"

	ErrJSONNoPath   Error = "ERR Path does not exist"
	ErrJSONNoArray  Error = "ERR Path does not exist or not an array"
	ErrJSONNoBool   Error = "ERR Path does not exist or not a bool"
	ErrJSONNoNumber Error = "ERR Path does not exist or does not contains a number"
	ErrJSONNoObject Error = "ERR Path does not exist or not an object"
	ErrJSONNoString Error = "ERR Path does not exist or not a string"

	ErrJSONWantArray  Error = "WRONGTYPE wrong type of path value - expected array"
	ErrJSONWantObject Error = "WRONGTYPE wrong type of path value - expected object"
	ErrJSONWantString Error = "WRONGTYPE wrong type of path value - expected string"
)

// Limits of the JSON commands that Redis does not have.
const (
	ErrJSONTooLarge    LimitError = "ERR the document would be larger than 256 MB"
	ErrJSONPathLimit   LimitError = "ERR the path is longer than 64 KB, or nests more than 64 filters and parentheses"
	ErrJSONTooMuchWork LimitError = "ERR the command needs too much work: use a more specific path, or split the command"
)
