package list

import "github.com/raftkv/raftkv/resp"

// Errors of the list commands, with Redis's texts.
const (
	errOutOfRange   resp.Error = "ERR index out of range"
	errCountRange   resp.Error = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	errRankZero     resp.Error = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
	errCountBelow0  resp.Error = "ERR COUNT can't be negative"
	errMaxLenBelow0 resp.Error = "ERR MAXLEN can't be negative"
)
