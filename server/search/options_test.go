package search

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

func TestSpellCheck(t *testing.T) {
	checkAnswers(t, `
		FT.CREATE i SCHEMA title TEXT body TEXT
		HSET a title boat body goats
		HSET b title coat body goats
		HSET c title coat
		HSET d body moat
		FT.DICTADD more Float boat oat
		FT.DICTADD known Loat`,
		[2]string{"FT.SPELLCHECK i boat~the~COAT", "[]"},
		[2]string{"FT.SPELLCHECK i Loat~zzz", "[[TERM loat [[0.5 coat] [0.25 boat] [0.25 moat]]] [TERM zzz []]]"},
		[2]string{"FT.SPELLCHECK i @body:loat DISTANCE 2", "[[TERM loat [[0.5 goats] [0.25 moat]]]]"},
		[2]string{"FT.SPELLCHECK i goat", "[[TERM goat [[0.5 coat] [0.5 goats] [0.25 boat] [0.25 moat]]]]"}, // only a stem
		[2]string{"FT.SPELLCHECK i @body:$w TERMS INCLUDE more DIALECT 2 PARAMS 2 w loat", "[[TERM loat [[0.25 moat] [0 Float] [0 oat]]]]"},
		[2]string{"FT.SPELLCHECK i boat~coal FULLSCOREINFO", "[4 [TERM boat term exists in index] [TERM coal [[2 coat]]]]"},
		[2]string{"FT.SPELLCHECK i loat TERMS EXCLUDE known", "[]"},
		[2]string{"FT.SPELLCHECK i loat TERMS INCLUDE none", "Dict does not exist: none"},
		[2]string{"FT.SPELLCHECK i loat TERMS ALL more", "bad format, exclude/include operation was not given"},
		[2]string{"FT.SPELLCHECK i loat DISTANCE 5", "bad distance given, distance must be a natural number between 1 to 4"},
		[2]string{"FT.SPELLCHECK i " + strings.Repeat("x~", 257), "Query is too complex: the limit is 256 terms to check"},
	)
}

func TestPayloads(t *testing.T) {
	checkAnswers(t, `
		FT.CREATE i PAYLOAD_FIELD p SCHEMA t TAG
		HSET far t x p ad
		HSET near t x p ac
		HSET none t x`,
		[2]string{"FT.SEARCH i * WITHPAYLOADS", "[3 far ad [t x] near ac [t x] none nil [t x]]"},
		[2]string{"FT.SEARCH i * NOCONTENT WITHSCORES SCORER HAMMING PAYLOAD aa", "[3 near 0.5 far 0.3333333333333333 none 0]"},
		[2]string{"FT.SEARCH i * NOCONTENT WITHSCORES SCORER HAMMING PAYLOAD a LIMIT 0 1", "[3 far 0]"},
		[2]string{"FT.AGGREGATE i * LOAD * LIMIT 0 1", "[3 [t x]]"},
	)
}

func TestRarerOptions(t *testing.T) {
	const terms = "APPLY matched_terms(%s) AS m"
	checkAnswers(t, `
		FT.CREATE i NOSCOREIDX ASYNC SCHEMA t TEXT NOSTEM c TAG v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2 g GEO
		HSET b t red~wine c x rank 1
		HSET a t green~tea c y rank 2`,
		[2]string{"FT.AGGREGATE i (re*|tea)~@c:{x}~-green DIALECT 2 " + fmt.Sprintf(terms, ""), "[1 [m [red x]]]"},
		[2]string{"FT.AGGREGATE i wine~red " + fmt.Sprintf(terms, "1"), "[1 [m [wine]]]"},
		[2]string{"FT.AGGREGATE i -red " + fmt.Sprintf(terms, ""), "[1 [m nil]]"},
		[2]string{"FT.AGGREGATE i red GROUPBY 0 " + fmt.Sprintf(terms, ""), "[1 [m nil]]"},
		[2]string{"FT.AGGREGATE i * WITHSORTKEYS SORTBY 1 @t", "[2 $green tea [t green tea] $red wine [t red wine]]"},
		[2]string{"FT.AGGREGATE i * NOCONTENT WITHSORTKEYS APPLY 0.5 AS n SORTBY 1 @n", "[2 #0.5 #0.5]"},
		[2]string{"FT.SEARCH i * NOCONTENT LOAD 1 @__key SORTBY __key", "[2 a b]"},
		[2]string{"FT.SEARCH i * RETURN 1 c LOAD 1 rank SORTBY rank DESC WITHSORTKEYS", "[2 a $2 [c y] b $1 [c x]]"},
		[2]string{`FT.EXPLAIN i @c:{"a\'b"} DIALECT 2`, "TAG:@c {\n  a'b\n}\n"},
		[2]string{"FT.EXPLAIN i wines EXPANDER unknown", "wines\n"},
		[2]string{"FT.EXPLAIN i xx~(yy~zz) VERBATIM DIALECT 2", "INTERSECT {\n  yy\n  zz\n  xx\n}\n"},
		[2]string{"FT.EXPLAIN i xx~(yy~zz) VERBATIM INORDER DIALECT 2", "INTERSECT {\n  xx\n  yy\n  zz\n}\n"},
		[2]string{"FT.EXPLAIN i *=>[KNN~1~@v~$q] PARAMS 2 q placeholder DIALECT 2",
			"VECTOR {K=1 nearest vectors to `$q` in vector index associated with field @v, yields distance as `__v_score`}\n"},
		[2]string{"FT.SEARCH i @g:[$x~1~1~km] PARAMS 2 x y DIALECT 2", "Invalid numeric value (y) for parameter `x`"},
	)
}

func TestDottedCapitalI(t *testing.T) {
	const dotted = "i\u0307"
	r := checkAnswers(t, `
		FT.CREATE i STOPWORDS 1 `+dotted+`le SCHEMA t TEXT c TAG
		FT.SYNUPDATE i g `+dotted+`zmir smyrna
		HSET upper t İzmir~İle c İzmir
		HSET lower t `+dotted+`zmir c `+dotted+`zmir`,
		[2]string{"FT.SEARCH i smyrna NOCONTENT SCORER DOCSCORE", "[2 upper lower]"},
		[2]string{"FT.SEARCH i ile NOSTOPWORDS", "[0]"},
	)
	for _, word := range []string{"İzmir", "izmir", dotted + "zmir"} {
		if text, tags := r.count("i", word), r.count("i", "@c:{"+word+"}"); text != 2 || tags != 2 {
			t.Errorf("%s matches %d texts and %d tags, want 2", word, text, tags)
		}
	}
}

func TestPathWithoutDot(t *testing.T) {
	checkAnswers(t, `
		FT.CREATE i ON JSON FILTER @t!='z' SCHEMA $type AS t TAG
		JSON.SET plain $ {"type":"x"}
		JSON.SET dollar $ {"$type":"x","type":"z"}
		JSON.SET filtered $ {"type":"z"}`,
		[2]string{"FT.SEARCH i @t:{x|z} RETURN 1 t", "[2 plain [t x] dollar [t x]]"})
}

func TestOnlyAShortPageEndsACursor(t *testing.T) {
	r := checkAnswers(t, "FT.CREATE i SCHEMA t TAG\nHSET a t x", [2]string{"FT.AGGREGATE i * WITHCURSOR COUNT 2", "[[1 []] 0]"})
	cursor := func(words ...string) string {
		w := resp.NewWriter(2, nil)
		call := Call{Args: argsOf(append([]string{"FT.CURSOR"}, words...)), Authorize: func(*schema.Definition) error { return nil }}
		if err := r.Cursor(t.Context(), call, w); err != nil {
			return err.Error()
		}
		return strings.Join(strings.Fields(string(w.Bytes())), " ")
	}
	open := func() string { return flatten(r.query("FT.AGGREGATE", "i", "*", "WITHCURSOR", "COUNT", "1").Elems[1]) }
	id := open()
	for _, step := range [][2]string{
		{"READ i " + id + " COUNT 0.5", "Bad value for COUNT: `0.5`"}, {"GC i 0", ":0"},
		{"READ i " + id, "*2 *1 :0 :0"}, {"DEL i " + id, "Cursor does not exist"},
	} {
		if got := cursor(strings.Fields(step[0])...); got != step[1] {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
	open()
	r.line("FT.CREATE other SCHEMA t TAG")
	r.line("FT.DROPINDEX i")
	if got := flatten(r.info("other", "cursor_stats")); !strings.Contains(got, "global_total 0") {
		t.Errorf("a dropped index leaves a cursor: %s", got)
	}
}

func TestInfoCountsUses(t *testing.T) {
	r := checkAnswers(t, "FT.CREATE i INDEXALL ENABLE PAYLOAD_FIELD p SCHEMA t TAG",
		[2]string{"FT.SEARCH i * DIALECT 3", "[0]"}, [2]string{"FT.EXPLAIN i * DIALECT 2", "<WILDCARD>\n"})
	for _, pair := range [][2]string{
		{"number_of_uses", "3"},
		{"dialect_stats", "[dialect_1 0 dialect_2 0 dialect_3 1 dialect_4 0]"},
		{"index_definition", "[key_type HASH prefixes [] default_score 1 payload_field p indexes_all true]"},
	} {
		if got := flatten(r.info("i", pair[0])); got != pair[1] {
			t.Errorf("%s: got %s, want %s", pair[0], got, pair[1])
		}
	}
}

func TestOlderVersionsRefuseNewOptions(t *testing.T) {
	const version = feature.SearchOptions - 1
	m, id := fsm.New(), uint64(0)
	apply := func(p entry.Proposal) string {
		w := resp.NewWriter(2, nil)
		id++
		m.Apply(fsm.Position{Index: id, Term: 1}, &entry.Batch{Version: version, ID: id, Now: 1, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
		return string(w.Bytes())
	}
	apply(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit("id"), system.ClusterVersion(version)}})
	for _, step := range [][2]string{
		{"FT.CREATE i INDEXALL ENABLE SCHEMA t TEXT", "-ERR INDEXALL ENABLE is not supported"},
		{"FT.CREATE i PAYLOAD_FIELD p SCHEMA t TEXT", "-ERR PAYLOAD_FIELD is not supported"},
		{"FT.CREATE i NOSCOREIDX SCHEMA t TEXT", "-ERR NOSCOREIDX is not supported"},
		{"FT.CREATE i FILTER matched_terms(1,2) SCHEMA t TEXT", "-Function 'matched_terms' is not supported"},
		{"FT.CREATE i SCHEMA v VECTOR HNSW 6", "-Expected 6 parameters but got 0"},
		{"FT._CREATEIFNX i SCHEMA t TEXT", "-ERR unknown command"},
		{"FT.DICTADD d a", "-ERR unknown command"},
		{"FT.CREATE i SCHEMA t TEXT", "+OK"},
		{"FT.DROPINDEX i _FORCEKEEPDOCS", "-Unknown argument"},
	} {
		if got := apply(proposal(command(fieldsOf(step[0])...))); !strings.HasPrefix(got, step[1]) {
			t.Errorf("%s: got %q, want %s", step[0], got, step[1])
		}
	}
}
