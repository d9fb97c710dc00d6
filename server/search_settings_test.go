package server

import "testing"

func TestScorerSettings(t *testing.T) {
	_, c := newSearchServer(t)
	const scored = "FT.SEARCH words hello NOCONTENT WITHSCORES\r\n"
	c.roundTrip("FT.CREATE words SCORE 0.5 SCHEMA t TEXT\r\nHSET w t hello\r\nFT.CONFIG SET DEFAULT_SCORER docscore\r\n", "+OK\r\n:1\r\n+OK\r\n")
	c.roundTrip("FT.CONFIG GET DEFAULT_SCORER\r\n", "*1\r\n*2\r\n+DEFAULT_SCORER\r\n$8\r\nDOCSCORE\r\n")
	c.roundTrip(scored, "*3\r\n:1\r\n$1\r\nw\r\n$3\r\n0.5\r\n")
	c.roundTrip("CONFIG SET search-default-scorer BM25STD.TANH search-bm25std-tanh-factor 10000\r\n", "+OK\r\n")
	c.roundTrip("FT.AGGREGATE words hello ADDSCORES FILTER @__score>0&&@__score<0.001 GROUPBY 0 REDUCE COUNT 0 AS n\r\n",
		"*2\r\n:1\r\n*2\r\n$1\r\nn\r\n$1\r\n1\r\n")
}

func TestCursorGCFindsNothingToDo(t *testing.T) {
	_, c := newSearchServer(t)
	c.roundTrip("FT.CURSOR GC idx 0\r\nFT.CURSOR GC none 0\r\n", ":0\r\n-none: no such index\r\n")
}

func TestFixedSearchSettings(t *testing.T) {
	_, c := newSearchServer(t)
	c.roundTrip("CONFIG SET search-_max-foreground-timeout-limit 0 search-enable-unstable-features yes search-on-timeout FAIL\r\n", "+OK\r\n")
	c.roundTrip("FT.CONFIG GET _MAX*\r\n", "*1\r\n*2\r\n+_MAX_FOREGROUND_TIMEOUT_LIMIT\r\n$1\r\n0\r\n")
	c.roundTrip("FT.CONFIG SET _MAX_FOREGROUND_TIMEOUT_LIMIT 9\r\n", "-ERR _MAX_FOREGROUND_TIMEOUT_LIMIT other than 0 is not supported\r\n")
	c.roundTrip("FT.CONFIG SET ON_TIMEOUT RETURN-STRICT\r\n", "-ERR ON_TIMEOUT other than FAIL is not supported\r\n")
}
