package query

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

func definition(t testing.TB) *schema.Definition {
	t.Helper()
	def, err := schema.ParseCreate(bytes.Fields([]byte("FT.CREATE idx SCHEMA f TEXT raw TEXT NOSTEM INDEXEMPTY t TAG INDEXMISSING " +
		"cs TAG CASESENSITIVE n NUMERIC g GEO v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")))
	if err == nil {
		def, err = def.UpdateSynonyms(bytes.Fields([]byte("FT.SYNUPDATE idx group car auto")))
	}
	if err != nil {
		t.Fatal(err)
	}
	return def
}

var params = map[string]string{"q": "1234", "word": "Hi-There", "two": "2", "open": "(3"}

// explain returns the explanation of a query on one line, or its error.
func explain(def *schema.Definition, source string, opts Options) string {
	opts.Params = params
	q, err := Parse(source, def, opts)
	if err != nil {
		return err.Error()
	}
	return strings.NewReplacer("INTERSECT ", "AND", "UNION ", "OR", ".000000", "").Replace(strings.Join(strings.Fields(q.Explain(nil)), " "))
}

func TestDialectsDiffer(t *testing.T) {
	def := definition(t)
	for _, tt := range []struct{ source, legacy, current string }{
		{`w x | y z`, "OR{ AND{ w x } AND{ y z } }", "OR{ AND{ w x } AND{ y z } }"},
		{`(w) x | y (z)`, "AND{ w OR{ x y } z }", "OR{ AND{ w x } AND{ y z } }"},
		{`-x y`, "NOT{ AND{ x y } }", "AND{ NOT{ x } y }"},
		{`-x | y`, "NOT{ OR{ x y } }", "OR{ NOT{ x } y }"},
		{`-@t:{x} -y`, "AND{ NOT{ TAG:@t { x } } NOT{ y } }", "AND{ NOT{ TAG:@t { x } } NOT{ y } }"},
		{`~x y`, "OPTIONAL{ AND{ x y } }", "AND{ OPTIONAL{ x } y }"},
		{`@f:x y`, "@f:AND{ @f:x @f:y }", "AND{ @f:x y }"},
		{`@f:x|y`, "@f:OR{ @f:x @f:y }", "OR{ @f:x y }"},
		{`@f:x yz*`, "AND{ @f:x PREFIX{yz*} }", "@f:AND{ @f:x @f:PREFIX{yz*} }"},
		{`"x"`, "x", "EXACT { x }"},
		{`@f:@raw:x`, "@NULL:x", "Syntax error at offset 3 near raw"},
		{`@nope:x`, "@NULL:x", "Unknown field at offset 0 near nope"},
		{`x @nope:{y}`, "x", "Unknown field at offset 2 near nope"},
		{`@f:[1 2]`, "<empty>", "Expected a NUMERIC field at offset 0 near f"},
		{`(*)`, "Syntax error at offset 1 near ", "<WILDCARD>"},
		{`$word`, "Syntax error at offset 0 near word", "hi-there"},
		{`@n:[1]`, "Syntax error at offset 5 near 1", "NUMERIC {1 <= @n <= 1}"},
		{`*=>[KNN 1 @v $q]`, "Syntax error at offset 1 near >[",
			"VECTOR {K=1 nearest vectors to `$q` in vector index associated with field @v, yields distance as `__v_score`}"},
	} {
		for dialect, want := range map[int]string{1: tt.legacy, 2: tt.current, 4: tt.current} {
			if got := explain(def, tt.source, Options{Dialect: dialect, Verbatim: true}); got != want {
				t.Errorf("%s in dialect %d:\n got %s\nwant %s", tt.source, dialect, got, want)
			}
		}
	}
}

func TestParse(t *testing.T) {
	def := definition(t)
	for source, want := range map[string]string{
		``:                                  "<empty>",
		`the | -and`:                        "<empty>",
		`-information`:                      "NOT{ information }",
		`X.y&z`:                             "AND{ x y z }",
		`x (y z)`:                           "AND{ y z x }",
		`(x y)=>{$slop:1} z`:                "AND{ AND{ x y } => { $slop: 1; $inorder: false; } z }",
		`x=>{$weight: $two;}`:               "x => {$weight: 2;}",
		`e\-mail -1.5e3`:                    "AND{ e-mail -1.5e3 }",
		`'Bank of X'`:                       "EXACT { bank x }",
		`@f|raw:(*Ab *cd* w'A?\*' %%ef%%)`:  `@f|raw:AND{ @f|raw:SUFFIX{*ab} @f|raw:INFIX{*cd*} @f|raw:WILDCARD{a?\*} @f|raw:FUZZY{ef} }`,
		`@raw:""`:                           `@raw:""`,
		`@t:{a\-b | to be | "x@y" | $word}`: `TAG:@t { a\-b AND{ to be } x@y Hi-There }`,
		`@cs:{Ab*} @t:{"A-b"*}`:             "AND{ TAG:@cs { PREFIX{Ab*} } TAG:@t { PREFIX{a-b*} } }",
		`@n:[(-inf (+1e1]`:                  "NUMERIC {-inf < @n < 10}",
		`@n:[-$two $open]`:                  "NUMERIC {-2 <= @n < 3}",
		`@n >= $two @n!=5`:                  "AND{ NUMERIC {2 <= @n <= inf} NOT{ NUMERIC {5 <= @n <= 5} } }",
		`@g:[1 -2 $two KM]`:                 "GEO g:{1,-2 --> 2 km}",
		`-IsMissing(@t) ismissing`:          "AND{ NOT{ ISMISSING{t} } ismissing }",
		`@t:{x} => [knn $two @v $q EF_RUNTIME 20 as D]`: "VECTOR { TAG:@t { x } } => {K=2 nearest vectors to `$q` in vector index associated " +
			"with field @v, EF_RUNTIME = 20, yields distance as `D`}",
		`@v:[VECTOR_RANGE .5 $q]=>{$EPSILON: 0.1; $YIELD_DISTANCE_AS: d}`: "VECTOR {Vectors that are within 0.5 distance radius from `$q` " +
			"in vector index associated with field @v, EPSILON = 0.1, yields distance as `d`}",

		`(x`:                                  "Syntax error at offset 1 near x",
		`x y)`:                                "Syntax error at offset 3 near y",
		`@t:{a-b}`:                            "Syntax error at offset 5 near a",
		`x y=>[KNN 1 @v $q]`:                  "Syntax error at offset 5 near >[",
		`$absent`:                             "Parameter not found `absent`",
		`@t:x`:                                "Expected a TEXT field at offset 0 near t",
		`@t:{""}`:                             "Use `INDEXEMPTY` in field creation in order to index and query for empty strings",
		`ismissing(@n)`:                       "'ismissing' requires defining the field with 'INDEXMISSING' at offset 10 near n",
		`@n:[2 1]`:                            "Invalid numeric range (min > max): @n:[2.000000 1.000000]",
		`@n:[0 $word]`:                        "Bad upper range: Hi-There",
		`@n>$word`:                            "Invalid numeric value (Hi-There) for parameter `word`",
		`@g:[1 2 0 m]`:                        "Invalid GeoFilter radius",
		`@g:[1 2 3 yd]`:                       "Invalid GeoFilter unit",
		`@g:[WITHIN $q]`:                      "Expected a GEOSHAPE field at offset 0 near g",
		`x=>{$weight: -1}`:                    "Invalid value (-1) for `weight`",
		`x=>{$ef_runtime: 1}`:                 "Invalid attribute ef_runtime",
		`x=>{$phonetic: true}`:                "field does not support phonetics",
		`*=>[KNN 1 @v $q AS n]`:               "Property `n` already exists in schema",
		`*=>[KNN 1 @n $q]`:                    "Expected a VECTOR field at offset 10 near n",
		`*=>[KNN 1 @v $two]`:                  "Error parsing vector similarity query: query vector blob size (1) does not match index's expected size (4).",
		`*=>[KNN 1 @v $q EF_RUNTIME 0]`:       "Invalid value was given (Error parsing vector similarity parameters)",
		`*=>[KNN 1 @v $q BATCH_SIZE 5]`:       "hybrid query attributes were sent for a non-hybrid query (Error parsing vector similarity parameters)",
		`x=>[KNN 1 @v $q HYBRID_POLICY best]`: "invalid hybrid policy was given (Error parsing vector similarity parameters)",
	} {
		if got := explain(def, source, Options{Dialect: 2, Verbatim: true}); got != want {
			t.Errorf("%s:\n got %s\nwant %s", source, got, want)
		}
	}
}

func TestExpansion(t *testing.T) {
	def := definition(t)
	for _, tt := range []struct {
		source   string
		expander Expander
		want     string
	}{
		{"cats", StemsAndSynonyms, "OR{ cats +cat(expanded) cat(expanded) }"},
		{"car", StemsAndSynonyms, "OR{ car auto(expanded) +car(expanded) }"},
		{"car", Stems, "OR{ car +car(expanded) }"},
		{"car cats", Synonyms, "AND{ OR{ car auto(expanded) } cats }"},
		{"@f|raw:cat", StemsAndSynonyms, "@f|raw:OR{ @f|raw:cat @f:+cat(expanded) }"},
		{`@raw:cats "cats" 12`, StemsAndSynonyms, "AND{ @raw:cats EXACT { cats } 12 }"},
	} {
		if got := explain(def, tt.source, Options{Dialect: 2, Expander: tt.expander}); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.source, got, tt.want)
		}
	}
}

func TestExplainIndents(t *testing.T) {
	q, err := Parse("-(xy* @t:{z})", definition(t), Options{Dialect: 2})
	if err != nil {
		t.Fatal(err)
	}
	const want = "NOT{\n  INTERSECT {\n    PREFIX{xy*}\n    TAG:@t {\n      z\n    }\n  }\n}\n"
	if got := q.Explain(nil); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestLargeQueries checks that long queries parse, and that excessive ones fail quickly.
func TestLargeQueries(t *testing.T) {
	def := definition(t)
	opts := Options{Dialect: 2, Params: map[string]string{"big": strings.Repeat("x", 1<<20), "q": "1234"}}
	for _, tt := range []struct{ name, source, want string }{
		{"many tags", "@t:{" + strings.Repeat("x|", 20000) + "y}", ""},
		{"many numbers", strings.Repeat("1 ", 20000), ""},
		{"nested", strings.Repeat("(x|", 100) + "y" + strings.Repeat(")", 100), ""},
		{"parentheses", strings.Repeat("(", 100000), "Parser stack overflow"},
		{"negations", strings.Repeat("-", 100000), "Parser stack overflow"},
		{"length", strings.Repeat("x", MaxLength+1), "Query is too long"},
		{"clauses", strings.Repeat("x ", MaxClauses+1), "Query is too complex"},
		{"vectors", strings.Repeat("@v:[VECTOR_RANGE 1 $q] ", 100), "Query is too complex"},
		{"parameters", strings.Repeat("@v:[VECTOR_RANGE 1 $big] ", 1000), "Query is too long"},
		{"pattern", "%$big%", "FUZZY query string is too long"},
	} {
		var err error
		if used := cputime.Of(func() { _, err = Parse(tt.source, def, opts) }); used > cputime.Scale(3*time.Second) {
			t.Errorf("%s: took %v", tt.name, used)
		}
		if (err == nil) != (tt.want == "") || err != nil && !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: error = %.100v, want %q", tt.name, err, tt.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`(@f|raw:(x* -"y z") ~%%w%% | @t:{a\ b|w'c?'})=>{$slop:1} @g:[1 2 3 m]`, false)
	f.Add(`(@n:[(1 $two] @n<3 ismissing(@t) @v:[VECTOR_RANGE 1 $q])=>[KNN 2 @v $q EF_RUNTIME 9 AS d]=>{$weight:2}`, false)
	f.Add(`-@f:x y|"z the w" @t:{a b}} @n:[-inf (2]`, true)
	def := definition(f)
	f.Fuzz(func(t *testing.T, source string, legacy bool) {
		opts := Options{Dialect: 2, Params: params}
		if legacy {
			opts.Dialect = 1
		}
		q, err := Parse(source, def, opts)
		if err != nil && !errors.As(err, new(resp.Error)) {
			t.Fatalf("error %v is not a reply", err)
		}
		if err == nil && !strings.HasSuffix(q.Explain(nil), "\n") {
			t.Fatalf("incomplete explanation %q", q.Explain(nil))
		}
	})
}
