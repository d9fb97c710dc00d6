package server

import "testing"

// Applications compare the start of an error, or all of it.
func TestSearchErrorCodesAreOptional(t *testing.T) {
	plain := newTestServer(t).dial()
	coded := newTestServer(t, func(o *Options) { o.SearchErrorCodes = true }).dial()
	plain.roundTrip("FT.CREATE idx SCHEMA c TAG\r\n", "+OK\r\n")
	coded.roundTrip("FT.CREATE idx SCHEMA c TAG\r\n", "+OK\r\n")
	for _, tt := range []struct{ query, plain, coded string }{
		{"FT.SEARCH idx (", "Syntax error at offset 0 near ", "SEARCH_SYNTAX Syntax error at offset 0 near "},
		{"FT.SEARCH none *", "none: no such index", "SEARCH_INDEX_NOT_FOUND Index not found: none: no such index"},
		{"FT.INFO none", "Unknown index name", "Unknown index name"},
		{"FT.SEARCH idx $p DIALECT 2", "No such parameter `p`", "SEARCH_PARAM_NOT_FOUND Parameter not found `p`"},
		{"FT.AGGREGATE idx * APPLY @x AS y", "Property `x` not loaded nor in pipeline", "SEARCH_PROP_NOT_FOUND Property not loaded nor in pipeline: `x`"},
	} {
		for c, want := range map[*client]string{plain: tt.plain, coded: tt.coded} {
			c.roundTrip(tt.query+"\r\n", "-"+want+"\r\n")
			c.roundTrip("MULTI\r\n"+tt.query+"\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n-"+want+"\r\n")
		}
	}
}
