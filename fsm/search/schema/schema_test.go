package schema

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func split(line string) [][]byte { return Args(strings.Split(line, " ")) }

func create(t *testing.T, line string) *Definition {
	t.Helper()
	d, err := ParseCreate(split("FT.CREATE " + line))
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return d
}

func fields(n int, kind string) (s string) {
	for i := range n {
		s += fmt.Sprintf(" f%d %s", i, kind)
	}
	return s
}

var valid = []string{
	"i SCHEMA t TEXT",
	"i on json PREFIX 2 a: b: FILTER @n>1 LANGUAGE German LANGUAGE_FIELD $.l SCORE 0.5 SCORE_FIELD $.s NOOFFSETS NOFREQS NOFIELDS " +
		"STOPWORDS 3 Zu ab zu SCHEMA $.t AS t TEXT NOSTEM WEIGHT 2.5 INDEXEMPTY SORTABLE $.g AS g TAG SEPARATOR ; CASESENSITIVE INDEXMISSING",
	"i STOPWORDS 0 SCHEMA n NUMERIC SORTABLE NOINDEX g GEO t TAG WITHSUFFIXTRIE SORTABLE UNF",
	"i SCHEMA v VECTOR HNSW 10 TYPE BFLOAT16 DIM 8 DISTANCE_METRIC COSINE M 4 EPSILON 0.5 INDEXMISSING w VECTOR FLAT 8 DIM 2 TYPE FLOAT64 BLOCK_SIZE 9 DISTANCE_METRIC IP",
	"i SCHEMA v VECTOR SVS-VAMANA 6 TYPE FLOAT16 DIM 8 DISTANCE_METRIC L2 w VECTOR HNSW 6 TYPE UINT8 DIM 3 DISTANCE_METRIC IP",
	"i SCHEMA v VECTOR SVS-VAMANA 12 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2 COMPRESSION leanvec4x8 GRAPH_MAX_DEGREE 9 SEARCH_WINDOW_SIZE 7",
	"i SCHEMA t TEXT SORTABLE weight NUMERIC",
	"i SCHEMA" + fields(40, "TEXT"),
}

func TestCreateErrors(t *testing.T) {
	const vector = "SCHEMA v VECTOR "
	for _, tt := range [][2]string{
		{"ON HASH", "No schema found"},
		{"ON LIST SCHEMA t TEXT", "Invalid rule type: LIST"},
		{"FAST SCHEMA t TEXT", "Unknown argument `FAST`"},
		{"PREFIX 9 a SCHEMA t TEXT", "Bad arguments for PREFIX: Expected an argument, but none provided"},
		{"PREFIX a SCHEMA t TEXT", "Bad arguments for PREFIX: Could not convert argument to expected type"},
		{"SCORE 2 SCHEMA t TEXT", "Invalid score"},
		{"SCORE nan SCHEMA t TEXT", "Invalid score"},
		{"LANGUAGE klingon SCHEMA t TEXT", "Invalid language"},
		{"LANGUAGE Nepali SCHEMA t TEXT", "ERR LANGUAGE nepali is not supported"},
		{"FILTER f(1) SCHEMA t TEXT", "Unknown function name 'f'"},
		{"TEMPORARY 5 SCHEMA t TEXT", "ERR TEMPORARY is not supported"},
		{"NOHL SCHEMA", "Fields arguments are missing"},
		{"SCHEMA t TEXT u", "Field `u` does not have a type"},
		{"SCHEMA t AS", "AS requires an argument"},
		{"SCHEMA t WORD", "Invalid field type for field `t`"},
		{"SCHEMA t TEXT u AS t TAG", "Duplicate field in schema - t"},
		{"SCHEMA t TEXT WEIGHT x", "Bad arguments for weight: Could not convert argument to expected type"},
		{"SCHEMA t TEXT PHONETIC", "PHONETIC requires an argument"},
		{"SCHEMA t TAG SEPARATOR ab", "Tag separator must be a single character. Got `ab`"},
		{"SCHEMA t TAG INDEXMISSING NOINDEX", "'Field cannot be defined with both `NOINDEX` and `INDEXMISSING` `t` '"},
		{vector + "TREE 0", "Bad arguments for vector similarity algorithm: Unknown argument"},
		{vector + "FLAT 4 DIM 2", "Expected 4 parameters but got 2"},
		{vector + "FLAT 2 DIM 2", "Missing mandatory parameter: cannot create FLAT index without specifying TYPE argument"},
		{vector + "FLAT 2 M 2", "Bad arguments for algorithm FLAT: M"},
		{vector + "HNSW 2 DIM 0", "Bad arguments for vector similarity HNSW index `DIM`: Value is outside acceptable bounds"},
		{vector + "HNSW 2 DIM 32769", "ERR DIM must be between 1 and 32768"},
		{vector + "SVS-VAMANA 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2", "Not supported data type is given. Expected: FLOAT16, FLOAT32"},
		{vector + "SVS-VAMANA 2 M 2", "Bad arguments for algorithm SVS-VAMANA: M"},
		{vector + "SVS-VAMANA 2 TRAINING_THRESHOLD 9", "Invalid TRAINING_THRESHOLD: cannot be lower than DEFAULT_BLOCK_SIZE (1024)"},
		{vector + "SVS-VAMANA 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 TRAINING_THRESHOLD 1024", "TRAINING_THRESHOLD is irrelevant when compression was not requested"},
		{vector + "SVS-VAMANA 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 COMPRESSION LVQ8 REDUCE 1", "REDUCE is irrelevant when compression is not of type LeanVec"},
		{"SCHEMA" + fields(MaxFields+1, "TAG"), "Schema is limited to 1024 fields"},
		{"SCHEMA" + fields(MaxTextFields+1, "TEXT"), "Schema is limited to 128 TEXT fields"},
		{"PREFIX 1025" + strings.Repeat(" p", 1025), "ERR an index is limited to 1024 prefixes"},
		{"SCHEMA " + strings.Repeat("x", MaxName+1) + " TAG", "ERR names, paths and prefixes are limited to 1024 bytes"},
		{"STOPWORDS 1 " + strings.Repeat("x", MaxSize), string(errTooLarge)},
	} {
		if _, err := ParseCreate(split("FT.CREATE i " + tt[0])); err != resp.Error(tt[1]) {
			t.Errorf("%.60s: got %v, want %s", tt[0], err, tt[1])
		}
	}
}

func TestInfo(t *testing.T) {
	d := create(t, "i PREFIX 1 p: NOHL SCHEMA a AS t TAG SORTABLE v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	const vector = " +identifier +v +attribute +v +type +VECTOR +algorithm +FLAT +data_type +FLOAT32 +dim :2 +distance_metric +L2"
	for proto, want := range map[int]string{
		2: "*8 +key_type +HASH +prefixes *1 +p: +default_score $1 1 +indexes_all +false +attributes *2 " +
			"*9 +identifier +a +attribute +t +type +TAG +SEPARATOR +, +SORTABLE *14" + vector,
		3: "%4 +key_type +HASH +prefixes *1 +p: +default_score ,1 +indexes_all +false +attributes *2 " +
			"%5 +identifier +a +attribute +t +type +TAG +SEPARATOR +, +flags *1 +SORTABLE %8" + vector + " +flags *0",
	} {
		w := resp.NewWriter(proto, nil)
		d.WriteInfo(w)
		want = "+index_name +i +index_options *1 +NOHL +index_definition " + want
		if got := strings.Join(strings.Fields(string(w.Bytes())), " "); got != want {
			t.Errorf("RESP%d:\ngot  %s\nwant %s", proto, got, want)
		}
	}
}

func checkReload(t *testing.T, d *Definition) {
	t.Helper()
	c, _ := (*Catalog)(nil).With(d)
	c, _ = c.WithAlias("alias", d.Name)
	loaded, err := (*Catalog)(nil).Load(c.Encode(d))
	// Equal trees may differ in shape, so the synonyms are compared as lists.
	contents := func(c *Catalog) []any {
		rest := *c.Get(d.Name)
		rest.synonyms, rest.revision, rest.unshared = nil, nil, 0
		return []any{rest, c.Get(d.Name).Synonyms(), c.Get(d.Name).Revision(), c.aliases}
	}
	if err != nil || !reflect.DeepEqual(contents(loaded), contents(c)) {
		t.Errorf("%q loads as %+v, %v", c.Commands(d), loaded.Get(d.Name), err)
	}
}

func TestChangedDefinitionReloads(t *testing.T) {
	first := create(t, "i SCHEMA t TEXT")
	d, err := first.Alter(split("FT.ALTER i SCHEMA ADD weight NUMERIC"))
	for _, terms := range []string{"g2 Car auto", "g1 SKIPINITIALSCAN car", "g3 x skipinitialscan"} {
		if err == nil {
			d, err = d.UpdateSynonyms(split("FT.SYNUPDATE i " + terms))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(d.Synonyms()), "[{auto [g2]} {car [g1 g2]} {skipinitialscan [g3]} {x [g3]}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if len(first.Fields) != 1 || d.Revision() == first.Revision() {
		t.Errorf("the first definition has %d fields and revision %d, and the last has revision %d", len(first.Fields), first.Revision(), d.Revision())
	}
	checkReload(t, d)
}

func TestCatalogLimitsIndexes(t *testing.T) {
	var c *Catalog
	for i := range MaxIndexes + 1 {
		next, err := c.With(create(t, fmt.Sprintf("i%d SCHEMA t TAG", i)))
		if c = next; (err != nil) != (i == MaxIndexes) {
			t.Fatalf("index %d: %v", i, err)
		}
	}
}

// FuzzDefinition checks that every definition survives a snapshot.
func FuzzDefinition(f *testing.F) {
	for _, line := range valid {
		if _, err := ParseCreate(split("FT.CREATE " + line)); err != nil {
			f.Errorf("%s: %v", line, err)
		}
		f.Add(line, "x TEXT SORTABLE")
	}
	f.Fuzz(func(t *testing.T, line, more string) {
		_, _ = (*Catalog)(nil).Load([]byte(line)) // must not panic
		d, err := ParseCreate(split("FT.CREATE " + line))
		if err != nil {
			return
		}
		checkReload(t, d)
		if altered, err := d.Alter(split("FT.ALTER i SCHEMA ADD " + more)); err == nil {
			checkReload(t, altered)
		}
		if updated, err := d.UpdateSynonyms(split("FT.SYNUPDATE i g " + more)); err == nil {
			checkReload(t, updated)
		}
	})
}
