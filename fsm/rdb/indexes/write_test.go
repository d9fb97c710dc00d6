package indexes

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// catalogOf returns the catalog of one index, whose commands are separated by "; ".
func catalogOf(t *testing.T, text string) *schema.Catalog {
	t.Helper()
	var commands [][]string
	for line := range strings.SplitSeq(text, "; ") {
		commands = append(commands, strings.Fields(line))
	}
	c, err := schema.FromCommands(commands)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func fileOf(c *schema.Catalog, s Server) []byte {
	var file bytes.Buffer
	f := rdb.NewFile(&file, rdb.Oldest, false)
	Write(f, c, s)
	_, _ = f.Close() // a Buffer does not fail
	return file.Bytes()
}

// recordsOf returns a file's auxiliary fields. Unless own is set, it returns only the search module's data, as Redis sees it.
func recordsOf(t *testing.T, file []byte, own bool) (list []*rdb.Record) {
	t.Helper()
	if !own {
		file = bytes.ReplaceAll(file, []byte(rdb.AuxSearchCopied), bytes.ToUpper([]byte(rdb.AuxSearchCopied)))
		clear(file[len(file)-8:]) // no checksum
	}
	reader, err := rdb.NewReader(bytes.NewReader(file))
	for err == nil {
		var r *rdb.Record
		if r, err = reader.Next(); err == nil && (own || !strings.HasPrefix(strings.ToLower(string(r.Key)), "raftkv")) {
			list = append(list, &rdb.Record{What: r.What, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
		}
	}
	if err != io.EOF {
		t.Fatal(err)
	}
	return list
}

func indexesOf(t *testing.T, file []byte, own bool) (all []Index) {
	t.Helper()
	for _, r := range recordsOf(t, file, own) {
		list, err := FromRecord(r)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, list...)
	}
	return all
}

// The module trusts numbers that the decoder ignores, so a round trip is not enough.
func TestWriteMatchesTheModule(t *testing.T) {
	const (
		vectors = "FT.CREATE i SCHEMA h VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 f VECTOR FLAT 6 TYPE FLOAT64 DIM 3 DISTANCE_METRIC COSINE"
		plain   = 0x53
	)
	rule := []any{"HASH", 1, "", 0, 0, 0, 0, 1.0, 0}
	for _, tt := range []struct {
		release  Release
		commands string
		want     *rdb.Record
	}{
		{Search26, vectors, record(21, 1, 1, "i", plain|0x8000, 2, "h", 0, 16, 0, -1, 8, 1, 0, 2, 0, 0, 1024, 16, 200, 10,
			"f", 0, 16, 0, -1, 24, 0, 1, 3, 2, 0, 1024, 1024, rule, -1000, 0)},
		{Search80, vectors, record(23, 1, 1, "i", plain|0x8000, 2, "h", 0, 16, 0, -1, 8, 2, 1, 0, 0, 2, 0, 0, 1024, 16, 200, 10,
			"f", 0, 16, 0, -1, 24, 0, 1, 3, 2, 0, 1024, 1024, rule, -1000, 0)},
		{Search82, vectors, record(25, 1, 1, "i", plain|0x8000, 2, "h", 0, 16, 0, -1, 8, 2, 1, 0, 0, 2, 0, 0, 16, 200, 10, 0.01,
			"f", 0, 16, 0, -1, 24, 0, 1, 3, 2, 0, rule, 0, -1000, 0)},
		{
			Search28, "FT.CREATE i ON JSON LANGUAGE german NOFREQS STOPWORDS 1 und SCHEMA $.a[*] AS a TEXT PHONETIC dm:en $.b AS b TEXT SORTABLE NOINDEX " +
				"$.c AS c TEXT WITHSUFFIXTRIE SORTABLE $.g AS g TAG CASESENSITIVE $.s AS s GEOSHAPE $.v[*] AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC IP; " +
				"FT.SYNUPDATE i g1 auto; FT.ALIASADD alias i",
			record(23, 1, 1, "i", 0xfc54b, 6, "a", 1, "$.a[*]", 1, 0x88, -1, 0, 1.0, "b", 1, "$.b", 1, 0x25, 0, 65535, 1.0, "c", 1, "$.c", 1, 0x61, 1, 1, 1.0,
				"g", 1, "$.g", 8, 0, -1, 7, []byte{0}, "s", 1, "$.s", 32, 0, -1, 1, "v", 1, "$.v[*]", 16, 0, -1, 4, 0, 0, 1, 1, 1, 1024, 1024,
				"JSON", 1, "", 0, 0, 0, 0, 1.0, 9, 1, []byte("und"), 1, "auto", 1, "g1", -1000, 1, "alias"),
		},
	} {
		got := recordsOf(t, fileOf(catalogOf(t, tt.commands), Server{tt.release, true}), false)
		if len(got) != 1 || !bytes.Equal(got[0].Value, tt.want.Value) {
			t.Errorf("release %d, %s:\ngot  %+v\nwant %+v", tt.release, tt.commands, got[0], tt.want)
		}
	}
}

func TestEveryOptionReachesRedisOrIsReported(t *testing.T) {
	const (
		create = "FT.CREATE i ON HASH PREFIX 1 d: "
		vector = create + "SCHEMA v VECTOR "
		graph  = vector + "HNSW 14 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 50 EF_RUNTIME 7 EPSILON "
	)
	for _, tt := range []struct {
		commands string
		from     Release // the first that loads it unchanged
		before   string  // what older releases load
	}{
		{create + "FILTER @n>1 LANGUAGE chinese LANGUAGE_FIELD l SCORE 0.5 SCORE_FIELD s PAYLOAD_FIELD y NOFREQS NOOFFSETS NOHL MAXTEXTFIELDS STOPWORDS 0 SCHEMA " +
			"t AS text TEXT WEIGHT 2 NOSTEM PHONETIC dm:en WITHSUFFIXTRIE SORTABLE UNF n NUMERIC NOINDEX g TAG SEPARATOR | CASESENSITIVE p GEO; " +
			"FT.SYNUPDATE i a x y; FT.SYNUPDATE i b x; FT.ALIASADD one i; FT.ALIASADD two i", Search26, ""},
		{create + "NOFIELDS SCHEMA a GEOSHAPE FLAT b GEOSHAPE SPHERICAL", Search28, ""},
		{create + "SCHEMA t TEXT INDEXEMPTY INDEXMISSING", Search210, create + "SCHEMA t TEXT INDEXEMPTY INDEXMISSING"},
		{vector + "FLAT 6 TYPE BFLOAT16 DIM 4 DISTANCE_METRIC IP", Search210, ""},
		{vector + "FLAT 6 TYPE UINT8 DIM 4 DISTANCE_METRIC COSINE", Search80, ""},
		{graph + "0.01", Search26, ""},
		{graph + "0.5", Search82, graph + "0.01"},
		{vector + "SVS-VAMANA 20 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 GRAPH_MAX_DEGREE 16 CONSTRUCTION_WINDOW_SIZE 50 SEARCH_WINDOW_SIZE 7 EPSILON 0.01 " +
			"COMPRESSION LeanVec4x8 TRAINING_THRESHOLD 2048 REDUCE 3", Search82, graph + "0.01"},
		{create + "SCHEMA a\x00b TAG SEPARATOR ,", Search82 + 1, ""},
	} {
		c := catalogOf(t, tt.commands)
		for release := None; release <= Search82; release++ {
			s, want := Server{Release: release}, tt.commands
			if release == None {
				want = ""
			} else if release < tt.from {
				want = tt.before
			}
			if got := describe(indexesOf(t, fileOf(c, s), false), nil); got != want {
				t.Errorf("release %d loads\n%s, want\n%s", release, got, want)
			}
			if got := describe(indexesOf(t, fileOf(c, s), true), nil); got != tt.commands {
				t.Errorf("from the file for release %d, RaftKV loads\n%s, want\n%s", release, got, tt.commands)
			}
			if losses := s.Losses(c); s.Searches() && (len(losses) > 0) != (release < tt.from) {
				t.Errorf("release %d, %s: got the losses %q", release, tt.commands, losses)
			}
		}
	}
}

func TestIndexOnJSONNeedsThatModule(t *testing.T) {
	c, s := catalogOf(t, "FT.CREATE i ON JSON SCHEMA $.a AS a TAG"), Server{Release: Search210}
	const want = `[Redis loads the search index "i" not at all, because the target lacks the JSON module]`
	if got := fmt.Sprint(s.Losses(c)); got != want || recordsOf(t, fileOf(c, s), false) != nil {
		t.Errorf("got %s, want %s and no data for the module", got, want)
	}
}

func TestDictionaries(t *testing.T) {
	c, err := (*schema.Catalog)(nil).WithTerms("d", schema.Args([]string{"hola", "hello"}))
	if err != nil {
		t.Fatal(err)
	}
	file := fileOf(c, Server{Release: Search28})
	const id = "\xf7\x81\xb1\xc7\x6d\xca\x97\xb4\xd0\x01"
	const one = "\x04\x00\x00\x00\x00\x00\x00\xf0\x3f"
	if want := id + "\x02\x01\x00" + id + "\x02\x02\x02\x01\x05\x02d\x00\x02\x02\x05\x06hello\x00" + one + "\x05\x05hola\x00" + one + "\x00"; !bytes.Contains(file, []byte(want)) {
		t.Errorf("got %q, want it to contain %q", file, want)
	}
	want := []Index{{"d", [][]string{{"FT.DICTADD", "d", "hello", "hola"}}, true}}
	for _, own := range []bool{true, false} {
		if got := indexesOf(t, file, own); !reflect.DeepEqual(got, want) {
			t.Errorf("own form %t: got %q, want %q", own, got, want)
		}
	}
	if plain := fileOf(c, Server{}); recordsOf(t, plain, false) != nil || !reflect.DeepEqual(indexesOf(t, fileOf(c, Server{}), true), want) {
		t.Errorf("without the module: got %q", plain)
	}
}

func TestTranslate(t *testing.T) {
	for command, from := range map[string]Release{
		"FT.CREATE i SKIPINITIALSCAN SCHEMA t TEXT":                                      Search26,
		"ft.alter add SKIPINITIALSCAN schema add s GEOSHAPE":                             Search28,
		"FT.ALTER i SCHEMA ADD t TAG INDEXMISSING":                                       Search210,
		"FT.CREATE i INDEXALL DISABLE SCHEMA t TEXT":                                     Search80,
		"FT.CREATE i SCHEMA v VECTOR SVS-VAMANA 6 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2": Search82,
	} {
		for release := Search26; release <= Search82; release++ {
			if _, ok := (Server{Release: release}).Translate(schema.Args(strings.Fields(command))); ok != (release >= from) {
				t.Errorf("release %d, %s: got %t", release, command, ok)
			}
		}
	}
}

func TestNewLanguagesBecomeCommonOnes(t *testing.T) {
	server := Server{Release: Search82}
	for language, common := range map[string]string{"malay": "indonesian", "tagalog": "english"} {
		catalog := func(language string) *schema.Catalog {
			c, _ := schema.FromCommands([][]string{{"FT.CREATE", "i", "LANGUAGE", language, "SCHEMA", "t", "TEXT"}})
			return c
		}
		c := catalog(language)
		if got, want := indexesOf(t, fileOf(c, server), false), indexesOf(t, fileOf(catalog(common), server), false); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", language, got, want)
		}
		if _, ok := server.Translate(schema.Args(c.Get("i").Commands()[0])); ok || len(server.Losses(c)) != 1 {
			t.Errorf("%s: sent as a command: %t, losses: %q", language, ok, server.Losses(c))
		}
	}
}
