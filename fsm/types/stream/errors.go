package stream

import "github.com/raftkv/raftkv/resp"

// Stream errors.
const (
	errStreamIDZero      resp.Error = "ERR The ID specified in XADD must be greater than 0-0"
	errStreamIDSmall     resp.Error = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
	errStreamExhausted   resp.Error = "ERR The stream has exhausted the last possible ID, unable to add more items"
	errStreamTooLarge    resp.Error = "ERR Elements are too large to be stored"
	errStreamStart       resp.Error = "ERR invalid start ID for the interval"
	errStreamEnd         resp.Error = "ERR invalid end ID for the interval"
	errTrimBoth          resp.Error = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	errTrimMaxLen        resp.Error = "ERR The MAXLEN argument must be >= 0."
	errTrimLimit         resp.Error = "ERR The LIMIT argument must be >= 0."
	errTrimLimitAlone    resp.Error = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	errTrimNothing       resp.Error = "ERR syntax error, XTRIM must be called with a trimming strategy"
	errTrimLimitExact    resp.Error = "ERR syntax error, LIMIT cannot be used without the special ~ option"
	errXSetIDTop         resp.Error = "ERR The ID specified in XSETID is smaller than the target stream top item"
	errXSetIDLength      resp.Error = "ERR The entries_added specified in XSETID is smaller than the target stream length"
	errXSetIDAdded       resp.Error = "ERR entries_added must be positive"
	errXSetIDDeleted     resp.Error = "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
	errXSetIDNow         resp.Error = "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"
	errReadUnbalanced    resp.Error = "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified."
	errGroupUnbalanced   resp.Error = "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."
	errReadGroup         resp.Error = "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead."
	errReadNoAck         resp.Error = "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead."
	errReadNoGroup       resp.Error = "ERR Missing GROUP option for XREADGROUP"
	errReadNew           resp.Error = "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
	errReadLast          resp.Error = "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set."
	errTimeoutInt        resp.Error = "ERR timeout is not an integer or out of range"
	errGroupNoKey        resp.Error = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
	errGroupBusy         resp.Error = "BUSYGROUP Consumer Group name already exists"
	errGroupRead         resp.Error = "ERR value for ENTRIESREAD must be positive or -1"
	errClaimIdle         resp.Error = "ERR Invalid min-idle-time argument for XCLAIM"
	errClaimIdleOption   resp.Error = "ERR Invalid IDLE option argument for XCLAIM"
	errClaimTimeOption   resp.Error = "ERR Invalid TIME option argument for XCLAIM"
	errClaimRetryOption  resp.Error = "ERR Invalid RETRYCOUNT option argument for XCLAIM"
	errAutoClaimIdle     resp.Error = "ERR Invalid min-idle-time argument for XAUTOCLAIM"
	errAutoClaimCount    resp.Error = "ERR COUNT must be > 0"
	errAutoClaimTooLarge resp.Error = "ERR Insufficient memory, failed allocating transient memory, COUNT too high."
)

// errNoGroup returns the error for a missing consumer group or key. XREADGROUP and XINFO use different
// texts.
func errNoGroup(key, group []byte) resp.Error {
	return resp.Error("NOGROUP No such key '" + resp.UntilNUL(key) + "' or consumer group '" + resp.UntilNUL(group) + "'")
}

// errNoGroupToRead returns the XREADGROUP variant of errNoGroup.
func errNoGroupToRead(key, group []byte) resp.Error {
	return errNoGroup(key, group) + " in XREADGROUP with GROUP option"
}

// errNoGroupInKey returns the error for a missing consumer group in an existing stream.
func errNoGroupInKey(key, group []byte) resp.Error {
	return resp.Error("NOGROUP No such consumer group '" + resp.UntilNUL(group) + "' for key name '" + resp.UntilNUL(key) + "'")
}

// errUnknownClaimOption returns the XCLAIM error for an unknown option.
func errUnknownClaimOption(word []byte) resp.Error {
	return resp.Error("ERR Unrecognized XCLAIM option '" + resp.UntilNUL(word) + "'")
}

// Errors of the stream commands and options that Redis added in 7.4 to 8.8.
const (
	errReadPlus         resp.Error = "ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set."
	errReadUnbalanced74 resp.Error = "ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified."
	errReadClaim        resp.Error = "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."
	errReadIdleInt      resp.Error = "ERR min-idle-time is not an integer or out of range"
	errReadIdleBelow0   resp.Error = "ERR min-idle-time must be a positive integer"

	errNumIDs         resp.Error = "ERR Number of IDs must be a positive integer"
	errNumIDsMismatch resp.Error = "ERR The `numids` parameter must match the number of arguments"
	errNoIDs          resp.Error = "ERR IDS option is required"

	errNackMode       resp.Error = "ERR mode must be SILENT, FAIL, or FATAL"
	errNackNumIDs     resp.Error = "ERR numids must be a positive integer"
	errNackMismatch   resp.Error = "ERR number of IDs doesn't match numids"
	errNackNoIDs      resp.Error = "ERR syntax error, expected IDS keyword"
	errNackRetryCount resp.Error = "ERR Invalid RETRYCOUNT value, must be >= 0"

	errIdmpTwice         resp.Error = "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
	errIdmpAutoProducer  resp.Error = "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
	errIdmpProducer      resp.Error = "ERR syntax error, IDMP requires a non-empty producer ID"
	errIdmpIID           resp.Error = "ERR syntax error, IDMP requires a non-empty idempotent ID"
	errIdmpExplicitID    resp.Error = "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"
	errRecordProducer    resp.Error = "ERR producer ID must be non-empty"
	errRecordIID         resp.Error = "ERR idempotent ID must be non-empty"
	errRecordNoEntry     resp.Error = "ERR No such message in stream"
	errRecordConflict    resp.Error = "ERR IID already exists for this producer with a different stream ID"
	errIdmpNoParameter   resp.Error = "ERR At least one parameter must be specified"
	errIdmpDurationTwice resp.Error = "ERR IDMP-DURATION specified multiple times"
	errIdmpDurationRange resp.Error = "ERR IDMP-DURATION must be between 1 and 86400 seconds"
	errIdmpSizeTwice     resp.Error = "ERR IDMP-MAXSIZE specified multiple times"
	errIdmpSizeRange     resp.Error = "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"
)

// errUnknownNackOption returns the XNACK error for an unknown option.
func errUnknownNackOption(word []byte) resp.Error {
	return resp.Error("ERR Unrecognized XNACK option '" + resp.UntilNUL(word) + "'")
}

// Errors of MAXCOUNT and MAXSIZE.
const (
	errMaxCount           resp.Error = "ERR MAXCOUNT must be a positive integer"
	errMaxSize            resp.Error = "ERR MAXSIZE must be a positive integer"
	errMaxCountBelowCount resp.Error = "ERR MAXCOUNT must be greater than or equal to COUNT"
)
