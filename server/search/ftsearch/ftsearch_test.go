package ftsearch

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/tests/support/searchmodel"
)

func shop(t testing.TB) *store {
	blob := func(x, y float32) string { return searchmodel.Blob([2]float32{x, y}) }
	return withHashes(t, "SCORE_FIELD boost SCHEMA name AS title TEXT SORTABLE about TEXT color TAG price NUMERIC at GEO "+
		"v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
		[]string{"c", "name", "Red shoes", "about", "Shoes for the running cat", "color", "red", "price", "19.50", "at", "2.35,48.85", "v", blob(3, 0)},
		[]string{"a", "name", "blue hat", "color", "Blue", "price", "5", "v", blob(0.1, 0), "boost", "1"},
		[]string{"b", "name", "Green shoe", "color", "green", "price", "5", "v", blob(1, 1)},
		[]string{"d", "about", "no name"},
	)
}

// words splits a command at spaces. A "~" stands for a space within an argument, and ORIGIN for a vector.
func words(command string) []string {
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.NewReplacer("~", " ", "ORIGIN", searchmodel.Blob([2]float32{})).Replace(args[i])
	}
	return args
}

// reply returns the reply to a command with a space for each line break, and without strings' lengths.
func (s *store) reply(t *testing.T, proto int, command string) string {
	t.Helper()
	r, result := s.search(t, words(command)...)
	w := resp.NewWriter(proto, nil)
	r.Write(w, result)
	lines := strings.Split(strings.TrimSuffix(string(w.Bytes()), "\r\n"), "\r\n")
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool {
		return len(line) > 1 && line[0] == '$' && strings.Trim(line[1:], "0123456789") == ""
	}), " ")
}

func TestReplies(t *testing.T) {
	s := shop(t)
	const origin = " PARAMS 2 q ORIGIN DIALECT 2"
	for _, tt := range []struct{ command, want string }{
		{"name", "*3 :1 d *2 about no name"},
		{"nothing", "*1 :0"},
		{"* LIMIT 0 0", "*1 :4"},
		{"* LIMIT 9 3", "*1 :4"},
		{"hat RETURN 0", "*2 :1 a"},
		{"hat RETURN 6 title absent price AS cost price", "*3 :1 a *6 title blue hat cost 5 price 5"},
		{"hat RETURN 2 color price SORTBY price", "*3 :1 a *4 price 5 color Blue"},
		{"name SORTBY about", "*3 :1 d *2 about no name"},
		{"* NOCONTENT SORTBY price WITHSORTKEYS", "*9 :4 a #5 b #5 c #19.5 d $-1"},
		{"* NOCONTENT SORTBY price DESC", "*5 :4 c b a d"},
		{"* NOCONTENT SORTBY title WITHSORTKEYS LIMIT 1 2", "*5 :4 b $green shoe c $red shoes"},
		{"* NOCONTENT SORTBY color ASC", "*5 :4 a b c d"},
		{"@price:[0~99] NOCONTENT WITHSCORES WITHPAYLOADS", "*10 :3 c 0 $-1 a 0 $-1 b 0 $-1"},
		{"shoe NOCONTENT VERBATIM", "*2 :1 b"},
		{"shoe NOCONTENT INFIELDS 1 about", "*2 :1 c"},
		{"shoe NOCONTENT INKEYS 3 b a absent", "*2 :1 b"},
		{"shoe NOCONTENT INKEYS 0", "*1 :0"},
		{"shoe NOCONTENT FILTER price (5 +inf", "*2 :1 c"},
		{"shoe NOCONTENT GEOFILTER at 2.3 48.8 10 KM", "*2 :1 c"},
		{"shoes NOCONTENT LANGUAGE Russian", "*2 :1 c"},
		{"the~cat NOCONTENT", "*2 :1 c"},
		{"the~cat NOCONTENT NOSTOPWORDS", "*1 :0"},
		{"cat~shoes NOCONTENT SLOP 1", "*2 :1 c"},
		{"cat~shoes NOCONTENT SLOP 0", "*1 :0"},
		{"cat~shoes NOCONTENT INORDER", "*1 :0"},
		{`"shoes~for~the~running" NOCONTENT DIALECT 2`, "*2 :1 c"},
		{"*=>[KNN~2~@v~$q] RETURN 2 color __v_score SORTBY __v_score DESC" + origin, "*5 :2 b *4 __v_score 2 color green a *4 __v_score 0.0100000007078 color Blue"},
		{"*=>[KNN~1~@v~$q~AS~d] RETURN 1 d FILTER price 6 99" + origin, "*3 :1 c *2 d 9"},
		{"@v:[VECTOR_RANGE~2~$q]=>{$yield_distance_as:d}|name RETURN 1 d SORTBY d LIMIT 1 5" + origin, "*5 :3 b *2 d 2 d *0"},
		{"run~shoe RETURN 2 title about HIGHLIGHT", "*3 :1 c *4 title Red <b>shoes</b> about <b>Shoes</b> for the <b>running</b> cat"},
		{"cat~red RETURN 2 title about HIGHLIGHT FIELDS 1 about TAGS [ ]", "*3 :1 c *4 title Red shoes about Shoes for the running [cat]"},
		{"name HIGHLIGHT", "*3 :1 d *2 about no <b>name</b>"},
	} {
		if got := s.reply(t, 2, tt.command); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.command, got, tt.want)
		}
	}
	if got := s.reply(t, 2, "hat"); strings.Contains(got, "boost") {
		t.Errorf("the reply includes the score field: %q", got)
	}
}

func TestSummarize(t *testing.T) {
	s := withHashes(t, "SCHEMA t TEXT u TEXT", []string{"k", "t", "0 1 fox 3 4 5 6 7 8 9 10 11 12 fox, the fox 16 17 fox", "u", "no match in here"})
	for options, want := range map[string]string{
		"SUMMARIZE FRAGS 2 LEN 3":                         "t 1 fox 3 4 5... fox, the fox 16 17 fox...  u no match in",
		"SUMMARIZE FRAGS 1 LEN 3 SEPARATOR |":             "t 1 fox 3 4 5| u no match in",
		"SUMMARIZE FIELDS 1 t FRAGS 1 LEN 8 HIGHLIGHT":    "t 1 <b>fox</b> 3 4 5 6 7 8 9 10 11 12...  u no match in here",
		"SUMMARIZE FIELDS 1 t LEN 99 FRAGS 9 SEPARATOR |": "t 1 fox 3 4 5 6 7 8 9 10 11 12|3 4 5 6 7 8 9 10 11 12 fox, the fox 16 17 fox| u no match in here",
	} {
		if got := strings.TrimPrefix(s.reply(t, 2, "fox "+options), "*3 :1 k *4 "); got != want {
			t.Errorf("%s:\n got %s\nwant %s", options, got, want)
		}
	}
}

func TestRESP3(t *testing.T) {
	got := shop(t).reply(t, 3, "hat WITHSCORES SCORER DOCSCORE WITHSORTKEYS SORTBY price RETURN 1 color")
	const want = "%5 +attributes *0 +format +STRING +results *1 %5 +id a +score ,1 +sortkey #5 +extra_attributes %1 color Blue +values *0 " +
		"+total_results :1 +warning *0"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestJSONColumns(t *testing.T) {
	s := newStore(t, strings.Fields("FT.CREATE idx ON JSON SCHEMA $.n AS n NUMERIC"))
	s.put(t, "k", index.Document{Values: []index.Value{{Present: true, Numbers: []float64{7}}}})
	s.fields["k"] = []Field{{"$.n", "7"}, {"other", "8"}}
	for command, want := range map[string]string{
		"* RETURN 5 n $.n AS m other": "*3 :1 k *4 n 7 m 7",
		"* RETURN 1 n DIALECT 3":      "*3 :1 k *2 n [7]",
	} {
		if got := s.reply(t, 2, command); got != want {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
}

// TestScores checks each scorer against its formula, on three documents with 3, 5 and 1 words.
func TestScores(t *testing.T) {
	s := withHashes(t, "SCORE_FIELD boost SCHEMA t TEXT NOSTEM",
		[]string{"a", "t", "fox fox dog", "boost", "0.5"}, []string{"b", "t", "fox x y z dog"}, []string{"c", "t", "cat"})
	idf := math.Log(1 + (3-2+0.5)/(2+0.5))
	bm25 := func(freq, length float64) float64 { return idf * freq * 2.2 / (freq + 1.2*(0.25+0.75*length/3)) }
	a, b := 0.5*(bm25(2, 3)+bm25(1, 3)), 2*bm25(1, 5)
	for _, tt := range []struct {
		query, scorer string
		a, b          float64
	}{
		{"fox dog", "BM25STD", a, b},
		{"fox dog", "BM25STD.NORM", a / b, 1},
		{"fox dog", "BM25STD.TANH", math.Tanh(a / 4), math.Tanh(b / 4)},
		{"(fox dog)=>{$weight:3}", "BM25STD", 3 * a, 3 * b},
		{"fox ~z", "DISMAX", 2, 2},
		{"fox|dog", "DISMAX", 2, 1},
		{"fox dog", "BM25", 0.5 * (2/4.4 + 1/3.4), 2 / 3.4 / 4},
		{"fox dog", "TFIDF", 0.5 * 3 / 2, 2.0 / 4},
		{"fox dog", "TFIDF.DOCNORM", 0.5 * 3 / 3, 2.0 / 5 / 4},
		{"fox", "DOCSCORE", 0.5, 1},
	} {
		_, result := s.search(t, tt.query, "SCORER", tt.scorer)
		if len(result.Rows) != 2 || result.Rows[0].Score < result.Rows[1].Score {
			t.Fatalf("%s with %s: rows = %v, want two in descending order", tt.query, tt.scorer, result.Rows)
		}
		for _, row := range result.Rows {
			if want := map[string]float64{"a": tt.a, "b": tt.b}[row.Key]; math.Abs(row.Score-want) > 1e-6 {
				t.Errorf("%s with %s: score of %s = %v, want %v", tt.query, tt.scorer, row.Key, row.Score, want)
			}
		}
	}
}

func TestMergeRescalesAndRechoosesNeighbors(t *testing.T) {
	const definition = "SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
	whole := withHashes(t, definition)
	groups := []*store{withHashes(t, definition), withHashes(t, definition), withHashes(t, definition)}
	for i := range 8 {
		pairs := []string{"t", "fox" + strings.Repeat(" dog", i), "n", fmt.Sprint(-i), "v", searchmodel.Blob([2]float32{float32(i)})}
		whole.putHash(t, fmt.Sprint(i), 0, pairs)
		groups[i%2].putHash(t, fmt.Sprint(i), 0, pairs)
	}
	for _, command := range []string{
		"fox SCORER BM25STD.NORM",
		"*=>[KNN~5~@v~$q] SORTBY n LIMIT 1 1 PARAMS 2 q ORIGIN DIALECT 2",
		"*=>[KNN~5~@v~$q] LIMIT 0 0 PARAMS 2 q ORIGIN DIALECT 2",
	} {
		r, want := whole.search(t, words(command)...)
		got := searchParts(t, r, groups)
		same := func(a, b Row) bool {
			return a.Key == b.Key && math.Abs(a.Score-b.Score) < 1e-12 && slices.Equal(a.Fields, b.Fields)
		}
		if got.Total != want.Total || !slices.EqualFunc(got.Rows, want.Rows, same) {
			t.Errorf("%s: merged = %v, want %v", command, got, want)
		}
	}
}

func TestLanguageOfDocument(t *testing.T) {
	s := withHashes(t, "LANGUAGE_FIELD lang SCHEMA t TEXT", []string{"de", "t", "Katzen", "lang", "german"}, []string{"en", "t", "Katzen", "lang", "?"})
	if got, want := s.reply(t, 2, "katze LANGUAGE german"), "*3 :1 de *2 t Katzen"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyThePageIsLoaded(t *testing.T) {
	s := withHashes(t, "SCHEMA n NUMERIC")
	for i := range 2000 {
		s.putHash(t, fmt.Sprint(i), 0, []string{"n", fmt.Sprint(i * 7 % 2000)})
	}
	if _, result := s.search(t, words("* SORTBY n LIMIT 100 3 RETURN 1 n")...); s.loads != 3 || result.Rows[0].Fields[0].Value != "100" {
		t.Errorf("got %v after %d loads, want the rows from 100 after 3", result.Rows, s.loads)
	}
}

func TestTopKDoesNotSortEverything(t *testing.T) {
	const n = 10000
	comparisons := 0
	r := new(Request)
	best := topK{limit: 10, compare: func(a, b *Row) int {
		comparisons++
		return r.compare(a, b)
	}}
	for i := range n {
		best.offer(&candidate{Row: Row{Score: float64((i*7919 + 1) % n)}})
	}
	if got := best.sorted(); len(got) != 10 || got[0].Score != n-1 || got[9].Score != n-10 || comparisons > 2*n {
		t.Errorf("got %d rows from %v after %d comparisons, want the 10 highest after about %d", len(got), got[0].Score, comparisons, n)
	}
}

func TestCanceledSearchHasNoResult(t *testing.T) {
	s := shop(t)
	r, _ := s.search(t, "*", "TIMEOUT", "250")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if result, err := r.Run(ctx, s.ix, s); result != nil || !errors.Is(err, context.Canceled) || r.Timeout != 250*time.Millisecond {
		t.Errorf("Run = %v, %v with timeout %v; want the context's error and 250ms", result, err, r.Timeout)
	}
}

func TestArgumentErrors(t *testing.T) {
	def := shop(t).def
	for options, want := range map[string]string{
		"NOCONTENT BOGUS":           "Unknown argument `BOGUS` at position 2 for <main>",
		"LIMIT 1":                   "LIMIT requires two arguments",
		"LIMIT 0 -1":                "LIMIT needs two numeric arguments",
		"LIMIT 5 0":                 "The `offset` of the LIMIT must be 0 when `num` is 0",
		"LIMIT 0 1000001":           "LIMIT exceeds maximum of 1000000",
		"LIMIT 1000001 1":           "OFFSET exceeds maximum of 1000000",
		"SORTBY":                    "Bad SORTBY arguments",
		"SORTBY name":               "Property `name` not loaded nor in schema",
		"SORTBY price SORTBY color": "Multiple SORTBY steps are not allowed",
		"SORTBY price DESC MAX 1":   "SORTBY MAX is not supported by FT.SEARCH",
		"RETURN 2 a":                "Bad arguments for RETURN: Expected an argument, but none provided",
		"RETURN x":                  "Bad arguments for RETURN: Could not convert argument to expected type",
		"RETURN 2 a AS":             "RETURN path AS name - must be accompanied with NAME",
		"INKEYS -1":                 "Bad arguments for INKEYS: Value is outside acceptable bounds",
		"PARAMS 1 a":                "Parameters must be specified in PARAM VALUE pairs",
		"PARAMS 4 a 1 a 2":          "Duplicate parameter `a`",
		"PARAMS 2 a 1 PARAMS 2 b 1": "Multiple PARAMS are not allowed. Parameters can be defined only once",
		"DIALECT 5":                 "DIALECT requires a non negative integer >=1 and <= 4",
		"TIMEOUT -1":                "TIMEOUT requires a non negative integer",
		"SCORER best":               "No such scorer best",
		"LANGUAGE klingon":          "No such language",
		"FILTER price 1":            "FILTER requires 3 arguments",
		"FILTER price x 1":          "Bad lower range: x",
		"FILTER x 0 1 DIALECT 2":    "Unknown Field 'x'",
		"GEOFILTER at 1 1 1 yards":  "Unknown distance unit yards",
		"GEOFILTER at 1 91 1 m":     "Invalid GeoFilter lat/lon",
		"HIGHLIGHT TAGS a":          "Bad arguments for HIGHLIGHT",
		"HIGHLIGHT FIELDS 1 x":      "Property `x` is not in schema",
		"SUMMARIZE LEN x":           "Bad arguments for SUMMARIZE",
		"EXPLAINSCORE":              "EXPLAINSCORE must be accompanied with WITHSCORES",
		"FORMAT EXPAND DIALECT 2":   "EXPAND format requires dialect 3 or greater",
		"LOAD 3 t AS u":             "LOAD with AS is not supported by FT.SEARCH",
	} {
		if _, err := Parse(arguments(words("* "+options)), def, schema.DefaultSettings, nil); err != resp.Error(want) {
			t.Errorf("%s: error = %v, want %s", options, err, want)
		}
	}
}

// FuzzSearch runs any arguments that parse. Line breaks separate them.
func FuzzSearch(f *testing.F) {
	for _, command := range []string{
		"shoe*|%cat% WITHSCORES SCORER TFIDF SUMMARIZE LEN 3 FRAGS 1 HIGHLIGHT SLOP 1 INORDER",
		"(-@color:{red|bl*}~@price>4)=>[KNN~2~@v~$q~AS~d] SORTBY d DESC RETURN 3 d AS e LIMIT 1 5 PARAMS 2 q ORIGIN DIALECT 2",
		`"red~shoes"|@at:[2~48~100~km] FILTER price 0 inf INKEYS 1 c WITHSORTKEYS SORTBY about`,
	} {
		f.Add(strings.Join(words(command), "\n"))
	}
	s := shop(f)
	f.Fuzz(func(t *testing.T, command string) {
		var result *Result
		r, err := Parse(arguments(strings.Split(command, "\n")), s.def, schema.DefaultSettings, nil)
		if err == nil {
			result, err = r.Run(t.Context(), s.ix, s)
		}
		if err != nil {
			if !errors.As(err, new(resp.Error)) {
				t.Fatalf("error %v is not a reply", err)
			}
			return
		}
		if result.Total > s.ix.Len() || len(result.Rows) > result.Total {
			t.Fatalf("%d rows of %d, in an index of %d", len(result.Rows), result.Total, s.ix.Len())
		}
		r.Write(resp.NewWriter(3, nil), result)
	})
}
