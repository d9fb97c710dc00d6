package indexes

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// record returns the auxiliary data with the given fields. The tests' servers have no search module, so the layouts
// come from its source.
func record(version int, fields ...any) *rdb.Record {
	payload := rdb.ModulePayload(nil, rdb.ModuleType{Name: rdb.AuxIndexes, Version: version}, func(w rdb.ModuleWriter) {
		var write func([]any)
		write = func(fields []any) {
			for _, f := range fields {
				switch f := f.(type) {
				case int:
					w.Uint(uint64(f))
				case float64:
					w.Double(f)
				case string:
					w.Bytes([]byte(f + "\x00"))
				case []byte:
					w.Bytes(f)
				case []any:
					write(f)
				}
			}
		}
		write(fields)
	})
	const footer = 10
	reader, _ := rdb.NewReader(strings.NewReader("REDIS0011\xf7" + string(payload[1:len(payload)-footer])))
	r, err := reader.Next()
	if err != nil {
		panic(err)
	}
	return r
}

func describe(list []Index, err error) string {
	var lines []string
	for _, x := range list {
		commands, err := x.Normalize()
		if err != nil {
			return err.Error()
		}
		for _, c := range commands {
			lines = append(lines, strings.Join(c, " "))
		}
	}
	if err != nil {
		return err.Error()
	}
	return strings.Join(lines, "; ")
}

func TestRDB(t *testing.T) {
	const plain = hasOffsets | hasFieldFlags | hasFrequencies | hasHighlights
	const graph = "FT.CREATE i ON JSON PREFIX 1 d: SCHEMA $.v AS v VECTOR HNSW 14 TYPE BFLOAT16 DIM 4 DISTANCE_METRIC COSINE M 8 EF_CONSTRUCTION 100 EF_RUNTIME 20 EPSILON "
	const vamanaGraph = "FT.CREATE i ON JSON PREFIX 1 d: SCHEMA $.v AS v VECTOR SVS-VAMANA "
	const windows = "GRAPH_MAX_DEGREE 32 CONSTRUCTION_WINDOW_SIZE 200 SEARCH_WINDOW_SIZE 10 EPSILON 0.01"
	vector := func(version int, parameters ...any) *rdb.Record {
		rule := []any{"JSON", 1, "d:", 0, 0, 0, 0, 1.0, 0}
		if version >= withIndexAll {
			rule = append(rule, 1)
		}
		return record(version, 1, 1, "i", plain, 1, "v", 1, "$.v", vectorField, 0, -1, parameters, rule, -1000, 0)
	}
	for _, tt := range []struct {
		record *rdb.Record
		want   string
	}{
		{
			record(17, 1, 1, "i", plain&^hasFrequencies|hasStopWords|hasSynonyms, 3,
				"t", textField, 0x2, -1, 0, 2.0, "weight", numericField, 0x21, 0, "g", tagField, 0, -1, 3, ";",
				"HASH", 1, "d:", 1, "@weight>1", 0, 0, 1, "__payload", 0.5, 9, 1, "und", 1, "auto", 1, "g1", 0, 1, "a"),
			"FT.CREATE i ON HASH PREFIX 1 d: FILTER @weight>1 LANGUAGE german SCORE 0.5 NOFREQS STOPWORDS 1 und SCHEMA t TEXT WEIGHT 2 NOSTEM; " +
				"FT.ALTER i SCHEMA ADD weight NUMERIC SORTABLE UNF g TAG SEPARATOR ; CASESENSITIVE; FT.SYNUPDATE i g1 auto; FT.ALIASADD a i",
		},
		{
			record(26, 1, 1, "i", plain, 3, "t", 0, textField, 0x8, -1, 0, 1.0, "f", 0, shapeField, 0, -1, 0, "s", 0, shapeField, 0, -1, 1,
				"HASH", 1, "d:", 0, 0, 0, 0, 1.0, 0, 1, 0, 0),
			"FT.CREATE i ON HASH PREFIX 1 d: SCHEMA t TEXT PHONETIC dm:en f GEOSHAPE FLAT s GEOSHAPE SPHERICAL",
		},
		{vector(19, hnsw, 2, 4, 2, 1024, 8, 100, 20), graph + "0.01"},
		{vector(21, 8, hnsw, 2, 4, 2, 0, 1024, 8, 100, 20), graph + "0.01"},
		{vector(24, 8, tiered, hnsw, 0, 2, 4, 2, 0, 1024, 8, 100, 20), graph + "0.01"},
		{vector(26, 8, tiered, hnsw, 0, 2, 4, 2, 0, 8, 100, 20, 0.0), graph + "0.01"},
		{vector(27, 8, tiered, hnsw, 0, 2, 4, 2, 0, 8, 100, 20, 0.5, 1), graph + "0.5"},
		{vector(23, 16, flat, 0, 4, 1, 0, 1024, 1024), "FT.CREATE i ON JSON PREFIX 1 d: SCHEMA $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 4 DISTANCE_METRIC IP"},
		{vector(25, 16, tiered, vamana, 0, 0, 4, 0, 0, 0, 32, 200, 0, 10, 0.01), vamanaGraph + "14 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 " + windows},
		{
			vector(25, 16, tiered, vamana, 2048, 0, 4, 0, 0, 0x10804, 32, 200, 3, 0, 0.0),
			vamanaGraph + "20 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 " + windows + " COMPRESSION LeanVec4x8 TRAINING_THRESHOLD 2048 REDUCE 3",
		},
		{vector(25, 16, flat, 0, 4), errMalformed.Error()},
		{record(26, 1, 1<<60), errMalformed.Error()},
		{record(28, 1, 1), "their encoding version is 28, and only 17 to 27 are supported"},
	} {
		if got := describe(FromRecord(tt.record)); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}
}

func TestInfoReproducesTheDefinition(t *testing.T) {
	const line = "FT.CREATE i ON JSON PREFIX 2 a: b: FILTER @n>1 LANGUAGE german SCORE 0.5 NOHL SCHEMA $.t AS t TEXT WEIGHT 2 NOSTEM INDEXEMPTY SORTABLE UNF " +
		"$.s AS s GEOSHAPE FLAT INDEXMISSING $.g AS g TAG CASESENSITIVE $.v AS v VECTOR HNSW 14 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 99 EF_RUNTIME 10 EPSILON 0.01 INDEXMISSING " +
		"$.w AS w VECTOR SVS-VAMANA 14 TYPE FLOAT16 DIM 4 DISTANCE_METRIC IP GRAPH_MAX_DEGREE 9 CONSTRUCTION_WINDOW_SIZE 50 SEARCH_WINDOW_SIZE 7 EPSILON 0.5 " +
		"$.x AS x VECTOR SVS-VAMANA 20 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 GRAPH_MAX_DEGREE 32 CONSTRUCTION_WINDOW_SIZE 200 SEARCH_WINDOW_SIZE 10 EPSILON 0.01 " +
		"COMPRESSION LeanVec8x8 TRAINING_THRESHOLD 2000 REDUCE 3"
	d, err := schema.ParseCreate(schema.Args(strings.Fields(line)))
	if err != nil {
		t.Fatal(err)
	}
	w := resp.NewWriter(2, nil)
	w.Map(schema.InfoPairs)
	d.WriteInfo(w)
	info, _ := resp.Parse(w.Bytes())
	synonyms, _ := resp.Parse([]byte("*2\r\n+car\r\n*1\r\n+g\r\n"))
	x, err := FromInfo("i", info, synonyms)
	if got, want := describe([]Index{x}, err), line+"; FT.SYNUPDATE i g car"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(record(26, 1, 1, "i", 0, 1, "t", 0, textField, 0, -1, 0, 1.0, "HASH", 1, "", 0, 0, 0, 0, 1.0, 0, 0, 0, 0).Value)
	f.Fuzz(func(t *testing.T, value []byte) {
		list, _ := FromRecord(&rdb.Record{What: rdb.Aux, Key: []byte(rdb.AuxIndexes), Value: value})
		for _, x := range list {
			if commands, err := x.Normalize(); err == nil && commands[0][1] != x.Name {
				t.Errorf("%q creates another index than %q", commands, x.Name)
			}
		}
	})
}
