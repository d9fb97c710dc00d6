package server

import "testing"

func TestHybrid(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("FT.CREATE j ON JSON SCHEMA $.t AS t TEXT $.v AS v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC IP\r\n"+
		"JSON.SET near $ '{\"v\":[1,0]}'\r\nJSON.SET far $ '{\"t\":\"red\",\"v\":[-1,0]}'\r\nJSON.SET bad $ '{\"t\":\"red\",\"v\":[128,0]}'\r\n",
		"+OK\r\n+OK\r\n+OK\r\n+OK\r\n")
	const (
		query = "FT.HYBRID j SEARCH red SCORER DISMAX VSIM @v $q COMBINE LINEAR 4 ALPHA 2 BETA 1 PARAMS 2 q \"\\x01\\x00\"\r\n"
		reply = "*8\r\n+total_results\r\n:2\r\n+results\r\n*2\r\n" +
			"*4\r\n$5\r\n__key\r\n$3\r\nfar\r\n$7\r\n__score\r\n$1\r\n2\r\n*4\r\n$5\r\n__key\r\n$4\r\nnear\r\n$7\r\n__score\r\n$1\r\n1\r\n" +
			"+warnings\r\n*0\r\n+execution_time\r\n"
	)
	c.queue("MULTI\r\n"+query+"EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n"+reply)
}

func TestVamanaOptionsOfAQuery(t *testing.T) {
	c := newTestServer(t).dial()
	c.roundTrip("FT.CREATE i SCHEMA v VECTOR SVS-VAMANA 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2\r\nHSET doc:1 v aaaa\r\n", "+OK\r\n:1\r\n")
	const bad = " (Error parsing vector similarity parameters)\r\n"
	for option, want := range map[string]string{
		"SEARCH_WINDOW_SIZE 5":  foundOne,
		"EF_RUNTIME 5":          "-Invalid option" + bad,
		"USE_SEARCH_HISTORY ON": "-USE_SEARCH_HISTORY is not supported" + bad,
	} {
		c.roundTrip("FT.SEARCH i '*=>[KNN 1 @v $q "+option+"]' NOCONTENT PARAMS 2 q aaaa DIALECT 2\r\n", want)
	}
}
