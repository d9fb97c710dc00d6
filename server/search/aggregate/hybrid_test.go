package aggregate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/index"
)

// position returns a vector of one element. Between 16 and 32, none of its bytes splits a line into words.
func position(x int) string {
	return string(binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(16+x))))
}

// executeHybrid runs a command whose parameter q is position(0).
func executeHybrid(ctx context.Context, shards []shard, line string) (*Result, error) {
	h, err := ParseHybrid(words(line+" PARAMS 2 q "+position(0)), definition, schema.DefaultSettings, nil)
	if err != nil {
		return nil, err
	}
	stats := new(index.Statistics)
	for _, s := range shards {
		own, err := s.Statistics(ctx, h.Query, nil)
		if err != nil {
			return nil, err
		}
		stats.Add(own)
	}
	var parts []*HybridPart
	for _, s := range shards {
		sent, err := h.Run(ctx, s.Index, s, stats)
		if err != nil {
			return nil, err
		}
		var b bytes.Buffer
		part := new(HybridPart)
		if err := errors.Join(gob.NewEncoder(&b).Encode(sent), gob.NewDecoder(&b).Decode(part)); err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	return h.Merge(ctx, parts, nil)
}

func hybridReply(shards []shard, line string) string {
	result, err := executeHybrid(context.Background(), shards, line)
	if err != nil {
		return err.Error()
	}
	text := written(2, func(w *resp.Writer) { result.WriteHybrid(w, 0, nil) })
	return strings.TrimSuffix(strings.TrimPrefix(text, "[total_results "), " warnings [] execution_time 0]")
}

var hybridDocuments = []string{
	"title red,red n 1 city a v " + position(3),
	"title red n 2 city b v " + position(1),
	"title blue n 3 city a v " + position(0),
	"title red,red,red n 4 city b",
}

const bothSearches = "SEARCH red SCORER DISMAX VSIM @v $q "

var hybridReplies = [][2]string{
	{bothSearches + "COMBINE RRF 4 CONSTANT 1 WINDOW 1", "2 results [[__key d2 __score 0.5] [__key d3 __score 0.5]]"},
	{"2 " + bothSearches + "KNN 2 K 1 COMBINE LINEAR 0 LIMIT 1 1", "4 results [[__key d2 __score 0.7]]"},
	{bothSearches + "COMBINE LINEAR 6 ALPHA -1 BETA 0 YIELD_SCORE_AS s LIMIT 1 1", "4 results [[__key d1 s -1]]"},
	{
		"SEARCH red SCORER DISMAX YIELD_SCORE_AS t VSIM @v $q RANGE 2 RADIUS 1 YIELD_SCORE_AS s LOAD 1 @n SORTBY 1 n",
		"4 results [[t 2 n 1] [t 1 s 0.5 n 2] [s 1 n 3] [t 3 n 4]]",
	},
	{"SEARCH none VSIM @v $q RANGE 2 RADIUS 1 FILTER @city:{a} LOAD 1 @__key", "1 results [[__key d2]]"},
	{"SEARCH none VSIM @v $q KNN 2 K 1 FILTER 3 @n:[1~2] POLICY ADHOC LOAD 1 @n", "1 results [[n 2]]"},
	{"SEARCH red SCORER BM25STD.NORM VSIM @v $q COMBINE LINEAR 4 ALPHA 1 BETA 0 LOAD 1 @__score LIMIT 0 1", "4 results [[__score 1]]"},
	{bothSearches + "GROUPBY 1 @city REDUCE SUM 1 @n AS n SORTBY 2 @n DESC", "2 results [[city b n 6] [city a n 4]]"},
	{bothSearches + "COMBINE LINEAR 4 ALPHA 1 BETA 0 LOAD 1 @n APPLY @__score*2 AS x FILTER @x>4", "1 results [[n 4 __score 3 x 6]]"},
	{bothSearches + "LIMIT 0 0", "4 results []"},
	{
		bothSearches + "COMBINE RRF 4 CONSTANT 1 WINDOW 1 EXPLAINSCORE LOAD 1 @n LIMIT 0 1",
		"2 results [[score [0.5 [final score: 0 [text: no match] + 1 / (constant 1.00 + rank 1) = 0.5 " +
			"[[Hybrid score (RRF: window=1, constant=1.00) [text rank = <no match> [vector branch (KNN) [vector rank = 1]]]]]]] n 3]]",
	},
	{
		bothSearches + "RANGE 2 RADIUS 1 COMBINE LINEAR 4 ALPHA 1 BETA 2 EXPLAINSCORE LOAD 1 @n FILTER @n==2",
		"1 results [[score [2 [final score: 1.0000 * 1.0000 + 2.0000 * 0.5000 = 2 " +
			"[[Hybrid score (LINEAR: alpha=1.0000, beta=2.0000, window=20) [[text contribution = 1.0000 * 1.0000 = 1.0000 " +
			"[[Text scorer: DISMAX [normalized text score = 1.0000 DISMAX 1.00 = Weight 1.00 * Frequency 1]]]] " +
			"[vector branch (RANGE: radius=1.0000) [matched within radius = true vector contribution = 2.0000 * 0.5000 = 1.0000 " +
			"normalized vector score = 0.5000]]]]]]] n 2]]",
	},
	{bothSearches + "EXPLAINSCORE GROUPBY 1 @city", "EXPLAINSCORE is not supported with GROUPBY"},
	{bothSearches + "LIMIT 0 1 LOAD 1 @__score COMBINE RRF 4 CONSTANT 1 WINDOW 1", "2 results [[__score 0.5]]"},
	{"SEARCH none VSIM @v $q FILTER @city:{b} YIELD_SCORE_AS s KNN 2 K 1 LOAD 1 @n", "1 results [[s 0.5 n 2]]"},

	{"red VSIM @v $q", "Invalid subqueries count: expected an unsigned integer"},
	{"2 red VSIM @v $q", "SEARCH keyword is required"},
	{bothSearches + "COMBINE RRF 0 COMBINE RRF 0", "COMBINE: Argument specified multiple times"},
	{bothSearches + "RANGE 2 RADIUS -1", "Invalid RADIUS value"},
	{"SEARCH red VSIM v $q", "Missing @ prefix for vector field name"},
	{"SEARCH red VSIM @n $q", "Expected a VECTOR field `n`"},
	{"SEARCH red VSIM @v $none", "Parameter not found `none`"},
	{"SEARCH *=>[KNN~1~@v~$q] VSIM @v $q", "Vector expressions are not allowed in FT.HYBRID SEARCH"},
	{bothSearches + "FILTER @v:[VECTOR_RANGE~1~$q]", "Vector expressions are not allowed in FT.HYBRID VSIM FILTER"},
	{bothSearches + "FILTER red=>{$weight:2}", "Weight attributes are not allowed in FT.HYBRID VSIM FILTER"},
	{bothSearches + "YIELD_SCORE_AS n LOAD 1 @n", "Property `n` already exists in schema"},
	{bothSearches + "YIELD_SCORE_AS __score", "Could not create score alias, name already exists in query, score alias: __score"},
	{bothSearches + "KNN 2 EF_RUNTIME 1", "Missing required argument K"},
	{bothSearches + "KNN 4 K 1 K 2", "Duplicate K argument"},
	{bothSearches + "KNN 4 K 1 EF_RUNTIME 2", "Invalid option (Error parsing vector similarity parameters)"},
	{bothSearches + "COMBINE LINEAR 2 ALPHA 1", "Missing value for BETA"},
	{bothSearches + "COMBINE RRF 2 ALPHA 1", "Unknown argument `ALPHA` in RRF"},
	{bothSearches + "SORTBY 1 @n NOSORT", "NOSORT is not allowed with SORTBY"},
	{bothSearches + "WITHCURSOR", "ERR WITHCURSOR is not supported"},
	{bothSearches + "LIMIT 0 1000001", "LIMIT exceeds maximum of 1000000"},
}

func TestHybridReplies(t *testing.T) {
	for _, n := range []int{1, 3} {
		shards := spread(t, n, hybridDocuments...)
		for _, tt := range hybridReplies {
			if got := hybridReply(shards, tt[0]); got != tt[1] {
				t.Errorf("%s, in %d groups:\ngot  %s\nwant %s", tt[0], n, got, tt[1])
			}
		}
	}
}

func TestHybridStopsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := executeHybrid(ctx, spread(t, 1, hybridDocuments...), bothSearches); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

// best returns the first n documents by descending score.
func best(scores map[int]float64, n int) []int {
	order := slices.SortedFunc(maps.Keys(scores), func(a, b int) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), a-b) })
	return order[:min(n, len(order))]
}

// The model needs no index, because DISMAX scores a single term by its frequency.
func TestHybridMatchesModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 40 {
		window, k, radius, maxN := 1+rng.IntN(25), 1+rng.IntN(25), rng.IntN(100), rng.IntN(10)
		method, ranged := fmt.Sprint("KNN 2 K ", k), rng.IntN(2) == 0
		if ranged {
			method, k = fmt.Sprint("RANGE 2 RADIUS ", radius), window
		}
		var documents []string
		frequencies, similarities := map[int]float64{}, map[int]float64{}
		for i := range rng.IntN(60) {
			frequency, x, n := rng.IntN(6), rng.IntN(16), rng.IntN(10)
			documents = append(documents, fmt.Sprintf("title %sblue n %d v %s", strings.Repeat("red,", frequency), n, position(x)))
			if frequency > 0 {
				frequencies[i] = float64(frequency)
			}
			if n <= maxN && (!ranged || x*x <= radius) {
				similarities[i] = 1 / float64(1+x*x)
			}
		}
		rrf, linear := map[int]float64{}, map[int]float64{}
		for rank, i := range best(frequencies, window) {
			rrf[i], linear[i] = 1/float64(8+rank), frequencies[i]/4
		}
		for rank, i := range best(similarities, min(k, window)) {
			rrf[i], linear[i] = rrf[i]+1/float64(8+rank), linear[i]+2*similarities[i]
		}
		shards := spread(t, 1+rng.IntN(4), documents...)
		for combination, scores := range map[string]map[int]float64{"RRF 4 CONSTANT 7": rrf, "LINEAR 6 ALPHA 0.25 BETA 2": linear} {
			var rows []string
			for _, i := range best(scores, 10) {
				rows = append(rows, fmt.Sprintf("[__key d%d __score %.12g]", i, scores[i]))
			}
			line := fmt.Sprintf("%s%s FILTER @n:[0~%d] COMBINE %s WINDOW %d", bothSearches, method, maxN, combination, window)
			if got, want := hybridReply(shards, line), fmt.Sprint(len(scores), " results ", rows); got != want {
				t.Fatalf("%s:\ngot  %s\nwant %s", line, got, want)
			}
		}
		const scored = "SEARCH red SCORER BM25STD.NORM VSIM @v $q COMBINE LINEAR 0"
		if got, want := hybridReply(shards, scored), hybridReply(spread(t, 1, documents...), scored); got != want {
			t.Fatalf("scores depend on the groups:\ngot  %s\nwant %s", got, want)
		}
	}
}

func FuzzHybrid(f *testing.F) {
	for _, tt := range hybridReplies {
		f.Add(tt[0])
	}
	shards := spread(f, 2, hybridDocuments...)
	f.Fuzz(func(t *testing.T, line string) {
		result, err := executeHybrid(t.Context(), shards, line)
		if _, isReply := errors.AsType[resp.Error](err); err != nil && !isReply {
			t.Fatalf("%q: %v", line, err)
		}
		if err == nil && written(3, func(w *resp.Writer) { result.WriteHybrid(w, 0, nil) })[0] != '[' {
			t.Errorf("%q has a malformed reply", line)
		}
	})
}
