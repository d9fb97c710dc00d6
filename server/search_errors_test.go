package server

import "testing"

// Applications compare the start of an error, or all of it.
func TestSearchErrorCodesAreOptional(t *testing.T) {
	const queries = "FT.SEARCH idx (\r\nFT.SEARCH none *\r\nMULTI\r\nFT.SEARCH none *\r\nEXEC\r\n"
	for codes, want := range map[bool][2]string{
		false: {"Syntax error at offset 1 near (", "none: no such index"},
		true:  {"SEARCH_SYNTAX Syntax error at offset 1 near (", "SEARCH_INDEX_NOT_FOUND Index not found: none: no such index"},
	} {
		c := newTestServer(t, func(o *Options) { o.SearchErrorCodes = codes }).dial()
		c.roundTrip("FT.CREATE idx SCHEMA c TAG\r\n"+queries, "+OK\r\n-"+want[0]+"\r\n-"+want[1]+"\r\n+OK\r\n+QUEUED\r\n*1\r\n-"+want[1]+"\r\n")
	}
}
