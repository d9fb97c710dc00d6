package search

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// fieldsOf splits a command line. A tilde stands for a space within an argument.
func fieldsOf(line string) []string {
	words := strings.Fields(line)
	for i, word := range words {
		words[i] = strings.ReplaceAll(word, "~", " ")
	}
	return words
}

func flatten(v resp.Value) string {
	switch v.Kind {
	case resp.KindArray, resp.KindMap:
		parts := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			parts[i] = flatten(e)
		}
		return "[" + strings.Join(parts, " ") + "]"
	case resp.KindInt:
		return fmt.Sprint(v.Int)
	case resp.KindNull:
		return "nil"
	}
	return v.Text()
}

var durations = regexp.MustCompile(`(?i)(time) [0-9.e-]+`)

// answer returns the reply to a query or its error, without durations.
func (r *rig) answer(line string) string {
	v, err := r.try(fieldsOf(line)...)
	if err != nil {
		return err.Error()
	}
	return durations.ReplaceAllString(flatten(v), "$1")
}

// checkAnswers runs the lines of setup, and then each query. A reply must equal its second element.
func checkAnswers(t *testing.T, setup string, queries ...[2]string) *rig {
	t.Helper()
	r := newRig(t)
	for line := range strings.Lines(strings.TrimSpace(setup)) {
		r.do(fieldsOf(line)...)
	}
	for _, q := range queries {
		if got := r.answer(q[0]); got != q[1] {
			t.Errorf("%s:\ngot  %s\nwant %s", q[0], got, q[1])
		}
	}
	return r
}

func TestHybridGivesTagsNoWeight(t *testing.T) {
	r := checkAnswers(t, `
		FT.CREATE i SCHEMA t TEXT shop TAG v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2
		HSET a t green~green shop big v a
		HSET b t green~tea shop big v b
		HSET c t green~tea~cup shop small v c`)
	const format = "FT.HYBRID i SEARCH %s VSIM @v $q COMBINE LINEAR 4 ALPHA 1 BETA 0 PARAMS 2 q a"
	want := r.answer(fmt.Sprintf(format, "green"))
	for _, query := range []string{"green~@shop:{big|small}", "green~@shop:{bi*|sm*}"} {
		if got := r.answer(fmt.Sprintf(format, query)); got != want || !strings.Contains(want, "__key a") {
			t.Errorf("%s:\ngot  %s\nwant %s", query, got, want)
		}
	}
}

func TestFilterWithMissingFields(t *testing.T) {
	for filter, want := range map[string]string{
		"@sale==1||@new==1":         "[2 new sale]",
		"@sale||@new":               "[2 new sale]",
		"1==@sale||@new>0":          "[2 new sale]",
		"@sale!=1":                  "[0]",
		"!(@sale==1)":               "[2 new none]",
		"!@sale||@new":              "[0]",
		"@sale+1==2||@new==1":       "[1 sale]",
		"strlen(@sale)||@new":       "[1 sale]",
		"case(@sale,1,1)==1||@new":  "[2 new sale]",
		"!exists(@sale)&&@other==1": "[1 none]",
	} {
		checkAnswers(t, "FT.CREATE i FILTER "+filter+` SCHEMA sale NUMERIC
			HSET new new 1
			HSET sale sale 1
			HSET none other 1`, [2]string{"FT.SEARCH i * NOCONTENT", want})
	}
}

func TestSuffixTrieFindsOneLastByte(t *testing.T) {
	checkAnswers(t, `
		FT.CREATE i SCHEMA code TAG WITHSUFFIXTRIE name TEXT WITHSUFFIXTRIE
		HSET a code bolt507 name bolt507
		HSET b code 7 name 7
		HSET c code bolt570 name bolt570`,
		[2]string{"FT.SEARCH i @code:{w'*7'} NOCONTENT DIALECT 2 SCORER DOCSCORE", "[2 a b]"},
		[2]string{"FT.SEARCH i @name:w'*?7' NOCONTENT DIALECT 2", "[1 a]"},
	)
}

func TestComparisonMustFollowItsField(t *testing.T) {
	r := checkAnswers(t, "FT.CREATE i SCHEMA n NUMERIC\nHSET a n 5", [2]string{"FT.SEARCH i @n~>=~4 NOCONTENT DIALECT 2", "[1 a]"})
	for _, query := range []string{"@n!>=4", "@n=<9", "@n===5", "@n>>4", "@n<>4", "@n,>4", "@n!==4", "@n~!~>4"} {
		if got := r.answer("FT.SEARCH i " + query + " DIALECT 2"); !strings.Contains(got, "Syntax error at offset") {
			t.Errorf("%s: got %s, want a syntax error", query, got)
		}
	}
}

const greetings = `
	FT.CREATE i SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2
	HSET a t hello~big~world n 1 v a
	HSET b t hello~help n 2 v b`

func TestExplainScore(t *testing.T) {
	const search = "FT.SEARCH i %s NOCONTENT WITHSCORES EXPLAINSCORE LIMIT 0 1 SCORER %s"
	checkAnswers(t, greetings,
		[2]string{fmt.Sprintf(search, "hello~world", "TFIDF"), "[1 a [1.5 [Final TFIDF : words TFIDF 3.00 * document score 1.00 / norm 1 / slop 2 " +
			"[[(Weight 1.00 * total children TFIDF 3.00) [(TFIDF 2.00 = Weight 1.00 * TF 1 * IDF 2.00) (TFIDF 1.00 = Weight 1.00 * TF 1 * IDF 1.00)]]]]]]"},
		[2]string{fmt.Sprintf(search, "(help=>{$weight:3}|@n:[2~2])", "DISMAX"), "[1 b [3 [3.00 = Weight 1.00 * children DISMAX 3.00 " +
			"[DISMAX 3.00 = Weight 3.00 * Frequency 1 DISMAX 1.00 = Weight 1.00 * Frequency 1]]]]"},
		[2]string{fmt.Sprintf(search, "help", "BM25STD.NORM"), "[1 b [1 [Final BM25STD.NORM: 1.00 = Original Score: 0.75 / Max Score: 0.75 " +
			"[help: (0.75 = Weight 1.00 * IDF 0.69 * (F 1.00 * (k1 1.2 + 1)) / (F 1.00 + k1 1.2 * (1 - b 0.75 + b 0.75 * Doc Len 2 / Average Doc Len 2.50)))]]]]"},
		[2]string{fmt.Sprintf(search, "help", "DOCSCORE"), "[1 b [1 Document's score is 1.00]]"},
	)
}

func TestProfile(t *testing.T) {
	const (
		header = "Total profile time Parsing time Workers queue time Pipeline creation time Warning [None] "
		index  = "Result processors profile [[Type Index Time Results processed "
	)
	clause := func(head string, reads int) string {
		return fmt.Sprintf("[Type %s Time Number of reading operations %d", head, reads)
	}
	r := checkAnswers(t, greetings,
		[2]string{"FT.PROFILE i SEARCH QUERY hel* NOCONTENT SCORER DOCSCORE", "[[2 a b] [Shards [[" + header + "Iterators profile " +
			clause("UNION Query type PREFIX - hel", 2) + " Child iterators [[Type TEXT Term hello Estimated number of matches 2] " +
			"[Type TEXT Term help Estimated number of matches 1]]] " + index + "2] [Type Scorer Time Results processed 2] [Type Sorter Time Results processed 2]]]] Coordinator []]]"},
		[2]string{"FT.PROFILE i AGGREGATE LIMITED QUERY -hel* LIMIT 0 1", "[[0] [Shards [[" + header + "Iterators profile " +
			clause("NOT", 0) + " Child iterator " + clause("UNION Query type PREFIX - hel", 2) +
			" Child iterators The number of iterators in the union is 2]] " + index + "0] [Type Pager/Limiter Time Results processed 0]]]] Coordinator []]]"},
		[2]string{"FT.PROFILE i SEARCH QUERY help LIMIT 0 0", "[[1] [Shards [[" + header + "Iterators profile " + // without its stem
			clause("TEXT Term help", 1) + " Estimated number of matches 1] " + index + "1]]]] Coordinator []]]"},
		[2]string{"FT.PROFILE i SORT QUERY *", "No `SEARCH`, `AGGREGATE`, or `HYBRID` provided"},
		[2]string{"FT.PROFILE i SEARCH LIMITED *", "The QUERY keyword is expected"},
		[2]string{"FT.PROFILE i AGGREGATE QUERY * WITHCURSOR", "FT.PROFILE does not support cursor"},
	)
	const hybrid = "SEARCH hello~world SCORER TFIDF VSIM @v $q PARAMS 2 q a"
	plain, got := r.answer("FT.HYBRID i "+hybrid), r.answer("FT.PROFILE i HYBRID QUERY "+hybrid)
	for _, want := range []string{
		strings.TrimSuffix(plain, "]") + " [Shards [[SEARCH [", "VSIM [" + header + "Iterators profile " + clause("VECTOR", 2),
		"Coordinator [" + header + "Result processors profile [[Type Hybrid Merger Time Results processed 2]",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want it to contain %s", got, want)
		}
	}
}

const products = `
	FT.CREATE i ON JSON SCHEMA $.labels[*] AS labels TAG $.sizes AS sizes NUMERIC
	JSON.SET a $ {"labels":["go","raft"],"sizes":[38,39,40]}
	JSON.SET b $ {"labels":["go","web"],"sizes":[38.5]}
	JSON.SET c $ {"labels":["go","raft"],"sizes":7,"more":{"z":[true,null,"x"],"a":0.5}}`

func TestAggregateArrays(t *testing.T) {
	const aggregate = "FT.AGGREGATE i * "
	checkAnswers(t, products,
		[2]string{aggregate + "GROUPBY 1 @labels REDUCE COUNT 0 AS n DIALECT 3", `[2 [labels ["go","raft"] n 2] [labels ["go","web"] n 1]]`},
		[2]string{aggregate + "GROUPBY 1 @labels REDUCE COUNT 0 AS n DIALECT 2", "[1 [labels go n 3]]"},
		[2]string{aggregate + "GROUPBY 1 @labels APPLY upper(@labels) AS u LIMIT 1 1 DIALECT 3", `[2 [labels ["go","web"] u GO]]`},
		[2]string{aggregate + "LOAD 1 @sizes DIALECT 2", "[3 [sizes [38,39,40]] [sizes [38.5]] [sizes 7]]"},
		[2]string{aggregate + "LOAD 1 @sizes APPLY @sizes+1 AS s LIMIT 0 1 DIALECT 3", "[3 [sizes [[38,39,40]] s 39]]"},
		[2]string{aggregate + "LOAD 3 $.labels AS l APPLY @l AS copy APPLY strlen(@l) AS l LIMIT 0 1 DIALECT 3", `[3 [l 2 copy [["go","raft"]]]]`},
		[2]string{
			aggregate + "GROUPBY 0 REDUCE TOLIST 1 @labels AS all REDUCE FIRST_VALUE 4 @labels BY @sizes DESC AS top REDUCE SUM 1 @sizes AS sum DIALECT 3",
			`[1 [all [["go","raft"] ["go","web"]] top ["go","web"] sum 83.5]]`,
		},
	)
}

func TestFormatExpand(t *testing.T) {
	r := checkAnswers(t, products, [2]string{"FT.SEARCH i * FORMAT EXPAND", "EXPAND format is only supported with RESP3"})
	for query, want := range map[string]string{
		"FT.SEARCH i @sizes:[7~7] RETURN 2 $.more __key FORMAT EXPAND":     "$6 $.more *1 %2 $1 z *3 :1 _ $1 x $1 a ,0.5 $5 __key $1 c +values",
		"FT.AGGREGATE i @sizes:[7~7] APPLY @sizes/2 AS half FORMAT EXPAND": "$5 sizes *1 :7 $4 half ,3.5 +values",
	} {
		w := resp.NewWriter(3, nil)
		reply, err := r.Read(t.Context(), Call{Args: argsOf(fieldsOf(query)), Authorize: func(*schema.Definition) error { return nil }}, r.clock(0))
		if err == nil {
			err = reply(w)
		}
		if got := strings.ReplaceAll(string(w.Bytes()), "\r\n", " "); err != nil || !strings.Contains(got, want) || !strings.Contains(got, "+EXPAND") {
			t.Errorf("%s: got %s, %v, want it to contain %s", query, got, err, want)
		}
	}
}

func TestReturnedValues(t *testing.T) {
	checkAnswers(t, `
		FT.CREATE i SCHEMA n NUMERIC long NUMERIC name AS by TEXT SORTABLE tag TAG
		HSET a n 1.50 long 0.1234567890123456 name Maße`,
		[2]string{"FT.SEARCH i * RETURN 3 n long __key", "[1 a [n 1.5 long 0.1234567890123456 __key a]]"},
		[2]string{"FT.SEARCH i * SORTBY by", "[1 a [by masse n 1.50 long 0.1234567890123456 name Maße]]"},
		[2]string{"FT.SEARCH i * SORTBY by RETURN 1 by", "[1 a [by Maße]]"},
	)
}

func TestDistanceOfAnUnmatchedAlternative(t *testing.T) {
	checkAnswers(t, greetings, [2]string{
		"FT.SEARCH i (@v:[VECTOR_RANGE~9~$q]=>{$yield_distance_as:d}~world)|help RETURN 1 d SORTBY n PARAMS 2 q c DIALECT 2", "[2 a [d 4] b []]",
	})
}

func TestEmptyStrings(t *testing.T) {
	r := checkAnswers(t, "FT.CREATE i SCHEMA t TEXT INDEXEMPTY tag TAG")
	r.do("HSET", "a", "t", "")
	for query, want := range map[string]string{
		"%x% NOCONTENT DIALECT 1":   "[0]",
		"%x% NOCONTENT DIALECT 2":   "[1 a]",
		`@t:"" HIGHLIGHT DIALECT 2`: "[1 a [t <b></b>]]",
	} {
		if got := r.answer("FT.SEARCH i " + query); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	r.query("FT.SEARCH", "i", "@tag:{$p}", "PARAMS", "2", "p", "", "DIALECT", "2")
}

// An entry of an older cluster version keeps its effect.
func TestFilterOfDropFollowsTheVersion(t *testing.T) {
	for version, want := range map[uint16]string{feature.SearchOptions - 1: ":1", feature.SearchOptions: ":0"} {
		m := fsm.New()
		proposals := []entry.Proposal{{System: true, Commands: []entry.Command{system.ClusterInit("id"), system.ClusterVersion(uint64(version))}}}
		for _, line := range []string{"FT.CREATE i FILTER @sale==1||@new==1 SCHEMA t TEXT", "HSET k new 1", "FT.DROPINDEX i DD", "EXISTS k"} {
			proposals = append(proposals, proposal(command(fieldsOf(line)...)))
		}
		var w *resp.Writer
		for i, p := range proposals {
			w = resp.NewWriter(2, nil)
			batch := &entry.Batch{Version: version, ID: uint64(i + 1), Now: 1, Proposals: []entry.Proposal{p}}
			m.Apply(fsm.Position{Index: batch.ID, Term: 1}, batch, []*resp.Writer{w})
		}
		if got := strings.TrimSpace(string(w.Bytes())); got != want {
			t.Errorf("version %d: EXISTS k = %s, want %s", version, got, want)
		}
	}
}
