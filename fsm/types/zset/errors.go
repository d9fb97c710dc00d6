package zset

import (
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// Sorted set errors.
const (
	errScoreRange resp.Error = "ERR min or max is not a float"
	errLexRange   resp.Error = "ERR min or max not valid string range item"
	errScoreNaN   resp.Error = "ERR resulting score is not a number (NaN)"
	errZAddNXXX   resp.Error = "ERR XX and NX options at the same time are not compatible"
	errZAddGTLTNX resp.Error = "ERR GT, LT, and/or NX options at the same time are not compatible"
	errZAddIncr   resp.Error = "ERR INCR option supports a single increment-element pair"
	errWeight     resp.Error = "ERR weight value is not a float"
	errRangeLimit resp.Error = "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"
	errLexScores  resp.Error = "ERR syntax error, WITHSCORES not supported in combination with BYLEX"
)

// Geo errors.
const (
	errGeoMember   resp.Error = "ERR could not decode requested zset member"
	errGeoRadius   resp.Error = "ERR need numeric radius"
	errGeoWidth    resp.Error = "ERR need numeric width"
	errGeoHeight   resp.Error = "ERR need numeric height"
	errGeoNegative resp.Error = "ERR radius cannot be negative"
	errGeoBox      resp.Error = "ERR height or width cannot be negative"
	errGeoUnit     resp.Error = "ERR unsupported unit provided. please use M, KM, FT, MI"
	errGeoCount    resp.Error = "ERR COUNT must be > 0"
	// These two reject a WITH option combined with storing the result.
	errGeoSearchStoreWith resp.Error = "ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
	errGeoStoreWith       resp.Error = "ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options"

	errGeoAny resp.Error = "ERR the ANY argument requires COUNT argument"
)

// errNoInputKeys returns the error for a key count below one. The command name is converted to lower
// case.
func errNoInputKeys(name string) resp.Error {
	return resp.Error("ERR at least 1 input key is needed for '" + strings.ToLower(name) + "' command")
}

// errExactlyOne returns the GEOSEARCH and GEOSEARCHSTORE error for an incomplete search area. name is
// the command name as the client sent it.
func errExactlyOne(what string, name []byte) resp.Error {
	return resp.Error("ERR exactly one of " + what + " can be specified for " + resp.UntilNUL(name))
}

// BYPOLYGON errors.
const (
	errGeoVertexCount resp.Error = "ERR invalid number of vertices"
	errGeoFewVertices resp.Error = "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"
)
