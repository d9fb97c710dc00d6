package timeseries

import (
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/resp"
)

// Errors with the texts of Redis.
const (
	errAbsent     resp.Error = "ERR TSDB: the key does not exist"
	errExists     resp.Error = "ERR TSDB: key already exists"
	errWrongType  resp.Error = "ERR WRONGTYPE Operation against a key holding the wrong kind of value"
	errNotSeries  resp.Error = "ERR TSDB: the key is not a TSDB key"
	errPermission resp.Error = "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter"

	errLabels            resp.Error = "ERR TSDB: Couldn't parse LABELS"
	errRetention         resp.Error = "ERR TSDB: Couldn't parse RETENTION"
	errNegativeRetention resp.Error = "TSDB: Couldn't parse RETENTION"
	errChunkSize         resp.Error = "ERR TSDB: Couldn't parse CHUNK_SIZE"
	errChunkSizeRange    resp.Error = "ERR " + config.BadChunkSize
	errEncoding          resp.Error = "ERR TSDB: unknown ENCODING parameter"
	errNoPolicy          resp.Error = "ERR TSDB: Couldn't parse DUPLICATE_POLICY"
	errPolicy            resp.Error = "ERR TSDB: Unknown DUPLICATE_POLICY"
	errIgnore            resp.Error = "ERR TSDB: Couldn't parse IGNORE"
	errNegativeIgnore    resp.Error = "ERR TSDB: IGNORE arguments cannot be negative"

	errValue        resp.Error = "ERR TSDB: invalid value"
	errTime         resp.Error = "ERR TSDB: invalid timestamp"
	errNegativeTime resp.Error = "ERR TSDB: invalid timestamp, must be a nonnegative integer"
	errTooOld       resp.Error = "ERR TSDB: Timestamp is older than retention"
	errDuplicate    resp.Error = "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, " +
		"or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM"
	errIncrement     resp.Error = "ERR TSDB: invalid increase/decrease value"
	errIncrementTime resp.Error = "TSDB: timestamp must be equal to or higher than the maximum existing timestamp"
	errIncrementNaN  resp.Error = "ERR TSDB: cannot increment/decrement NaN value"
	errDeleteOld     resp.Error = "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series " +
		"retention period is not possible"

	errNoRule        resp.Error = "ERR TSDB: compaction rule does not exist"
	errRuleKinds     resp.Error = "ERR TSDB: CREATERULE requires exactly one aggregation type"
	errRuleAlign     resp.Error = "ERR TSDB: Couldn't parse alignTimestamp"
	errSameKey       resp.Error = "ERR TSDB: the source key and destination key should be different"
	errSourceIsDest  resp.Error = "ERR TSDB: the source key already has a source rule"
	errDestIsSource  resp.Error = "ERR TSDB: the destination key already has a dst rule"
	errDestHasSource resp.Error = "ERR TSDB: the destination key already has a src rule"

	errGetOption    resp.Error = "ERR TSDB: wrong 3rd argument"
	errFrom         resp.Error = "ERR TSDB: wrong fromTimestamp"
	errTo           resp.Error = "ERR TSDB: wrong toTimestamp"
	errNoCount      resp.Error = "ERR TSDB: COUNT argument is missing"
	errCount        resp.Error = "ERR TSDB: Couldn't parse COUNT"
	errCountRange   resp.Error = "ERR TSDB: Invalid COUNT value"
	errAggregation  resp.Error = "ERR TSDB: Couldn't parse AGGREGATION"
	errKind         resp.Error = "ERR TSDB: Unknown aggregation type"
	errEmptyKind    resp.Error = "ERR TSDB: Empty aggregation type in list"
	errManyKinds    resp.Error = "ERR TSDB: Too many aggregation types"
	errDuration     resp.Error = "ERR TSDB: bucketDuration must be greater than zero"
	errEmptyPlace   resp.Error = "ERR TSDB: EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag"
	errOffsetPlace  resp.Error = "ERR TSDB: BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag"
	errOffset       resp.Error = "ERR TSDB: unknown BUCKETTIMESTAMP parameter"
	errAlign        resp.Error = "ERR TSDB: unknown ALIGN parameter"
	errAlignAlone   resp.Error = "ERR TSDB: ALIGN parameter can only be used with AGGREGATION"
	errAlignStart   resp.Error = "ERR TSDB: start alignment can only be used with explicit start timestamp"
	errAlignEnd     resp.Error = "ERR TSDB: end alignment can only be used with explicit end timestamp"
	errNoValueRange resp.Error = "ERR TSDB: FILTER_BY_VALUE one or more arguments are missing"
	errMinValue     resp.Error = "ERR TSDB: Couldn't parse MIN"
	errMaxValue     resp.Error = "ERR TSDB: Couldn't parse MAX"
	errNoTimes      resp.Error = "ERR TSDB: FILTER_BY_TS one or more arguments are missing"

	errFilter       resp.Error = "ERR TSDB: failed parsing labels"
	errNoMatcher    resp.Error = "ERR TSDB: please provide at least one matcher"
	errNoFilter     resp.Error = "ERR TSDB: missing FILTER argument"
	errEmptyFilter  resp.Error = "ERR TSDB: missing labels for filter argument"
	errBothLabels   resp.Error = "ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together"
	errManySelected resp.Error = "ERR TSDB: reached max size for SELECT_LABELS"
	errNoneSelected resp.Error = "ERR TSDB: SELECT_LABELS should have at least 1 parameter"
	errGroupPlace   resp.Error = "ERR TSDB: GROUPBY should always come after filter"
	errReducer      resp.Error = "ERR TSDB: Invalid reducer type"
	errGroupKinds   resp.Error = "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified"
	errGroupEmpty   resp.Error = "ERR TSDB: EXCLUDEEMPTY is not allowed with GROUPBY"

	errSubtype       resp.Error = "ERR TSDB: unknown subtype, must be one of LABELS|VALUES"
	errNotFilter     resp.Error = "ERR TSDB: unknown argument, expected FILTER"
	errNoExpressions resp.Error = "ERR TSDB: FILTER given with no filter expressions"

	errNumKeys   resp.Error = "ERR TSDB: numkeys must be a positive integer"
	errKindLists resp.Error = "ERR TSDB: the number of AGGREGATION arguments must be equal to numkeys"

	errCursor      resp.Error = "TSDB: invalid timestamp"
	errBlockTime   resp.Error = "TSDB: BLOCK milliseconds must be a non-negative integer"
	errMinCount    resp.Error = "TSDB: BLOCK min_count must be a positive integer"
	errMaxCount    resp.Error = "TSDB: MAX_COUNT must be a positive integer"
	errCountOrder  resp.Error = "TSDB: BLOCK min_count must be <= MAX_COUNT"
	errCannotBlock resp.Error = "TSDB: blocking TS.READ (with BLOCK) is not allowed inside MULTI, EVAL, or a deny-blocking context"
)

// Limits that Redis does not have. The first four bound the header of a series, which is read and sent as a whole.
const (
	maxLabels, maxLabelBytes = 1024, 1 << 20
	maxRules                 = 256
	maxLinkedName            = 4 << 10
	maxConditions            = 1024
	maxEmptyValues           = 10_000_000

	errManyLabels     resp.LimitError = "ERR TSDB: a series is limited to 1,024 labels of 1 MB in total"
	errManyRules      resp.LimitError = "ERR TSDB: a series is limited to 256 compaction rules"
	errLinkedName     resp.LimitError = "ERR TSDB: the name of a compaction rule's source or destination is limited to 4 KB"
	errManyConditions resp.LimitError = "ERR TSDB: a query is limited to 1,024 filters"
	errManyEmpty      resp.LimitError = "ERR TSDB: EMPTY would add more than 10 million values; use COUNT, a shorter range or longer buckets"
	errWork           resp.LimitError = "ERR TSDB: rewriting chunks and compaction buckets would take more than 500 million steps; " +
		"send fewer late samples at once, or use shorter buckets"
)
