package aggregate

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// collecting returns a REDUCE COLLECT with the given arguments, whose result is c.
func collecting(args string) string {
	return fmt.Sprintf(" REDUCE COLLECT %d %s AS c", len(strings.Fields(args)), args)
}

var collectedDocuments = []string{
	"city a n 10 title red", "city b n 3 title blue", "city a n 8 title red extra x", "title green",
}

func TestCollect(t *testing.T) {
	const all, bad = "* GROUPBY 0", "Bad arguments for COLLECT: "
	for _, tt := range [][2]string{
		{all + collecting("FIELDS 2 @n @n SORTBY 1 @n"), "[1 [c [[n 3] [n 8] [n 10] []]]]"},
		{all + collecting("fields 1 @__key limit 1 2 sortby 2 @n desc"), "[1 [c [[__key d2] [__key d1]]]]"},
		{all + collecting("FIELDS 1 @n SORTBY 2 @title DESC LIMIT 0 2"), "[1 [c [[n 10] [n 8]]]]"},
		{all + collecting("FIELDS 1 @title DISTINCT SORTBY 2 @n DESC"), "[1 [c [[title red] [title blue] [title green]]]]"},
		{all + collecting("FIELDS 1 @n LIMIT 9 1"), "[1 [c []]]"},
		{"* SORTBY 1 @n GROUPBY 0" + collecting("FIELDS 1 @n LIMIT 1 2"), "[1 [c [[n 8] [n 10]]]]"},
		{"red GROUPBY 0" + collecting("FIELDS 1 @title DISTINCT"), "[1 [c [[title red]]]]"},
		{"red GROUPBY 1 @city" + collecting("FIELDS * SORTBY 1 @n"), "[1 [city a c [[city a] [city a]]]]"},
		{"red LOAD * GROUPBY 0" + collecting("FIELDS 1 * SORTBY 1 @n LIMIT 0 1"), "[1 [c [[n 8 city a extra x title red]]]]"},
		{"blue ADDSCORES SCORER DOCSCORE APPLY @n*2 AS m GROUPBY 0" + collecting("FIELDS 2 @__score @m"), "[1 [c [[__score 1 m 6]]]]"},
		{"blue GROUPBY 1 @city" + collecting("FIELDS 1 @n") + " GROUPBY 0" + collecting("FIELDS *"), "[1 [c [[city b c [[n 3]]]]]]"},
		{"blue GROUPBY 0" + collecting("FIELDS 2 @n @title") + " GROUPBY 1 @c GROUPBY 1 @c", "[1 [c [n 3 title blue]]]"},
		{"blue GROUPBY 0" + collecting("FIELDS 1 @n") + " GROUPBY 1 @c APPLY strlen(@c) AS x",
			"Invalid type (8) for argument 0 in function 'strlen'. VALIDATE_ARG__STRING(v, 0) was false."},

		{all + collecting(""), bad + "FIELDS: Required positional argument missing or out of order"},
		{all + collecting("FIELDS x"), "Expected number of fields or `*` after FIELDS"},
		{all + collecting("FIELDS 0"), "FIELDS count must be in [1, 1025]"},
		{all + collecting("FIELDS 2 @n"), "Not enough arguments were provided based on argument count for FIELDS"},
		{all + collecting("FIELDS 1 n"), "Missing prefix: name requires '@' prefix, JSON path require '$' prefix, got: n in FIELDS"},
		{all + collecting("FIELDS 1 @extra"), "Property not loaded nor in pipeline: `extra`"},
		{all + collecting("FIELDS * FAST"), bad + "FAST: Unknown argument"},
		{all + collecting("FIELDS * DISTINCT distinct"), bad + "DISTINCT: Argument specified multiple times"},
		{all + collecting("FIELDS * SORTBY 0"), bad + "SORTBY: Invalid argument count"},
		{all + collecting("FIELDS * SORTBY 1 @n DESC"), bad + "DESC: Unknown argument"},
		{all + collecting("FIELDS * SORTBY 1 n"), "Missing prefix: name requires '@' prefix (n)"},
		{all + collecting("FIELDS * SORTBY 9"+strings.Repeat(" @n", 9)), "SORTBY exceeds maximum of 8 fields"},
		{all + collecting("FIELDS * LIMIT -1 1"), "LIMIT offset must be a non-negative integer"},
		{all + collecting("FIELDS * LIMIT 0 0"), "LIMIT count must be a positive integer"},
		{"*" + strings.Repeat(" GROUPBY 0"+collecting("FIELDS *"), 9), "An aggregation is limited to 8 GROUPBY steps with COLLECT"},
	} {
		for n := 1; n <= 3; n += 2 {
			if got := reply(spread(t, n, collectedDocuments...), tt[0]); got != tt[1] {
				t.Errorf("%d groups, %.100q:\ngot  %.200q\nwant %q", n, tt[0], got, tt[1])
			}
		}
	}
}

func TestCollectIsBounded(t *testing.T) {
	line := "* APPLY '" + strings.Repeat("x", 1<<15) + "' AS a" + strings.Repeat(" APPLY format('%s%s',@a,@a) AS a", 8) +
		" APPLY @a AS b APPLY @a AS d APPLY @a AS e APPLY @a AS f APPLY @a AS g APPLY @a AS h APPLY @a AS i GROUPBY 0" +
		collecting("FIELDS *")
	for n := 1; n <= 3; n += 2 {
		if got := reply(spread(t, n, collectedDocuments...), line); got != string(errTooLarge) {
			t.Errorf("%d groups: got %.200q, want %q", n, got, errTooLarge)
		}
	}
}

func TestCollectAgreesWithASort(t *testing.T) {
	type document struct{ n, title int }
	random := rand.New(rand.NewPCG(1, 2))
	var lines []string
	var documents []document
	for range 300 {
		d := document{random.IntN(100), random.IntN(30)}
		documents, lines = append(documents, d), append(lines, fmt.Sprintf("n %d title t%d", d.n, d.title))
	}
	slices.SortStableFunc(documents, func(a, b document) int { return cmp.Compare(b.n, a.n) })
	for _, shards := range [][]shard{spread(t, 1, lines...), spread(t, 4, lines...)} {
		for i := range 60 {
			offset, limit, option := random.IntN(5), 1+random.IntN(12), []string{"", "DISTINCT"}[i%2]
			var want []string
			for _, d := range documents {
				if entry := fmt.Sprintf("[title t%d]", d.title); option == "" || !slices.Contains(want, entry) {
					want = append(want, entry)
				}
			}
			line := "* GROUPBY 0" + collecting(fmt.Sprintf("FIELDS 1 @title %s SORTBY 2 @n DESC LIMIT %d %d", option, offset, limit))
			if got, want := reply(shards, line), fmt.Sprintf("[1 [c %v]]", want[offset:offset+limit]); got != want {
				t.Fatalf("%d groups, %s:\ngot  %s\nwant %s", len(shards), line, got, want)
			}
			r, _, _ := execute(t.Context(), shards, line)
			part, _ := r.Run(t.Context(), shards[0].Index, shards[0], nil)
			if sent := len(part.Groups[0].States[0].Collected.Entries); sent > offset+limit || part.Size() > 2000+1000*sent {
				t.Fatalf("%s: a part has %d entries in %d bytes", line, sent, part.Size())
			}
		}
	}
}
