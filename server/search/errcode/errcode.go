// Package errcode gives the errors of search queries and of indexing the codes that Redis 8.8 puts before them, such as SEARCH_SYNTAX.
// It goes by the start of the message, so an error from a group that runs an older binary gets its code too.
package errcode

import (
	"errors"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// codes lists how the messages of each code start. The first match counts.
var codes = []struct {
	code   string
	starts []string
}{
	{"SEARCH_TIMEOUT", []string{"Timeout limit was reached"}},
	{"SEARCH_SYNTAX", []string{
		"Syntax error", "Parser stack overflow", "Unknown field", "Expected a ", "Invalid numeric range", "Use `INDEXEMPTY`", "Invalid GeoFilter",
		"Invalid value (",
	}},
	{"SEARCH_ARG_UNRECOGNIZED", []string{"Unknown argument"}},
	{"SEARCH_LIMIT_OVER", []string{
		"LIMIT exceeds", "OFFSET exceeds", "The `offset` of", "Cannot sort by more", "EXPAND format requires", "Query is too ",
		"FIELDS count must", "SORTBY exceeds", "LIMIT offset exceeds", "LIMIT count exceeds",
	}},
	{"SEARCH_PARAM_NOT_FOUND", []string{"Parameter not found"}},
	{"SEARCH_PARAM_DUP", []string{"Parameter was specified twice", "Duplicate "}},
	{"SEARCH_PROP_NOT_FOUND", []string{"Property not loaded", "No such property", "Property is not present"}},
	{"SEARCH_VALUE_NOT_FOUND", []string{"Could not find the value"}},
	{"SEARCH_VALUE_BAD", []string{
		"Invalid value was given", "EXPAND format is only", "Need an argument for FORMAT",
		"Error indexing geoshape", "Error querying geoshape",
	}},
	{"SEARCH_NUMERIC_VALUE_INVALID", []string{"Invalid numeric value"}},
	{"SEARCH_OPTION_INVALID", []string{"Invalid option", "Invalid attribute"}},
	{"SEARCH_ATTR_BAD", []string{"No such field", "Not a tag field"}},
	{"SEARCH_EXPR", []string{"Unknown symbol", "Unknown function name"}},
	{"SEARCH_REDUCER_NOT_FOUND", []string{"No such reducer"}},
	{"SEARCH_QUERY_BAD", []string{"Error parsing vector similarity query"}},
	{"SEARCH_HYBRID_ATTR_NON_HYBRID", []string{"hybrid query attributes"}},
	{"SEARCH_HYBRID_POLICY_BAD", []string{"invalid hybrid policy"}},
	{"SEARCH_RANGE_ATTR_NON_RANGE", []string{"range query attributes"}},
	{"SEARCH_ADHOC_BATCH_SIZE_IRRELEVANT", []string{"'batch size' is irrelevant"}},
	{"SEARCH_ADHOC_EF_RUNTIME_IRRELEVANT", []string{"'EF_RUNTIME' is irrelevant"}},
	{"SEARCH_WEIGHT_NOT_ALLOWED", []string{"Weight attributes are not allowed"}},
	{"SEARCH_VECTOR_NOT_ALLOWED", []string{"Vector expressions are not allowed"}},
	{"SEARCH_VECTOR_BLOB_SIZE_MISMATCH", []string{"Could not add vector with blob size"}},
	{"SEARCH_VECTOR_LEN_BAD", []string{"Invalid vector length"}},
	{"SEARCH_JSON_TYPE_INVALID", []string{"Invalid JSON type"}},
	{"SEARCH_GEO_COORDINATES_INVALID", []string{"Invalid geo coordinates"}},
	{"SEARCH_PARSE_ARGS", []string{
		"Invalid geo string", "Geo string cannot",
		"Bad arguments for", "Need an argument for", "Need argument for", "Multiple SORTBY", "LIMIT requires", "LIMIT needs", "DIALECT ", "TIMEOUT ",
		"FORMAT ", "ADDSCORES ", "EXPLAINSCORE ", "BM25STD_TANH_FACTOR ", "Invalid type ",
		"Missing prefix", "Expected number of fields", "LIMIT offset must", "LIMIT count must",
	}},
}

// noSuchIndex is how Redis used to end the error for an unknown index. Client libraries look for either form.
const noSuchIndex = ": no such index"

// Add returns err with its code. It returns any other error, and nil, as it is.
func Add(err error) error {
	reply, ok := errors.AsType[resp.Error](err)
	if !ok || strings.HasPrefix(string(reply), "SEARCH_") {
		return err
	}
	if strings.HasSuffix(string(reply), noSuchIndex) {
		return "SEARCH_INDEX_NOT_FOUND Index not found: " + reply
	}
	for _, c := range codes {
		for _, start := range c.starts {
			if strings.HasPrefix(string(reply), start) {
				return resp.Error(c.code+" ") + reply
			}
		}
	}
	return err
}
