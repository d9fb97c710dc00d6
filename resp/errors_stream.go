package resp

// Errors of the stream commands and options that Redis added in 7.4 to 8.8.
const (
	ErrReadPlus         Error = "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set."
	ErrReadUnbalanced74 Error = "ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified."
	ErrReadClaim        Error = "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."
	ErrReadIdleInt      Error = "ERR min-idle-time is not an integer or out of range"
	ErrReadIdleBelow0   Error = "ERR min-idle-time must be a positive integer"

	ErrNumIDs         Error = "ERR Number of IDs must be a positive integer"
	ErrNumIDsMismatch Error = "ERR The `numids` parameter must match the number of arguments"
	ErrNoIDs          Error = "ERR IDS option is required"

	ErrNackMode       Error = "ERR mode must be SILENT, FAIL, or FATAL"
	ErrNackNumIDs     Error = "ERR numids must be a positive integer"
	ErrNackMismatch   Error = "ERR number of IDs doesn't match numids"
	ErrNackNoIDs      Error = "ERR syntax error, expected IDS keyword"
	ErrNackRetryCount Error = "ERR Invalid RETRYCOUNT value, must be >= 0"

	ErrIdmpTwice         Error = "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
	ErrIdmpAutoProducer  Error = "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
	ErrIdmpProducer      Error = "ERR syntax error, IDMP requires a non-empty producer ID"
	ErrIdmpIID           Error = "ERR syntax error, IDMP requires a non-empty idempotent ID"
	ErrIdmpExplicitID    Error = "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"
	ErrRecordProducer    Error = "ERR producer ID must be non-empty"
	ErrRecordIID         Error = "ERR idempotent ID must be non-empty"
	ErrRecordNoEntry     Error = "ERR No such message in stream"
	ErrRecordConflict    Error = "ERR IID already exists for this producer with a different stream ID"
	ErrIdmpNoParameter   Error = "ERR At least one parameter must be specified"
	ErrIdmpDurationTwice Error = "ERR IDMP-DURATION specified multiple times"
	ErrIdmpDurationRange Error = "ERR IDMP-DURATION must be between 1 and 86400 seconds"
	ErrIdmpSizeTwice     Error = "ERR IDMP-MAXSIZE specified multiple times"
	ErrIdmpSizeRange     Error = "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"
)

// UnknownNackOption returns the XNACK error for an unknown option.
func UnknownNackOption(word []byte) Error {
	return Error("ERR Unrecognized XNACK option '" + untilNUL(word) + "'")
}

// ErrIdmpTooLong rejects an overlong name in an idempotent XADD. Redis has no such limit.
const ErrIdmpTooLong LimitError = "ERR producer ID and idempotent ID must not exceed 65536 bytes"
