package aggregate

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
	"github.com/raftkv/raftkv/server/search/index"
)

// words splits a command line. A tilde stands for a space within an argument.
func words(line string) (args [][]byte) {
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(strings.ReplaceAll(word, "~", " ")))
	}
	return args
}

var definition, _ = schema.ParseCreate(words(
	"FT.CREATE i SCHEMA city TAG SORTABLE tags TAG n NUMERIC title TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"))

// shard holds hashes and their index.
type shard struct {
	*index.Index
	hashes map[string]map[string]string
}

func (s shard) Vector(key string, _, _ int) []byte { return []byte(s.hashes[key]["v"]) }

func (shard) Meter() *workmem.Meter { return nil }

func (s shard) Load(key, identifier string, _ bool) (string, bool, error) {
	value, ok := s.hashes[key][identifier]
	return value, ok, nil
}

func (s shard) All(key string, _ bool) (all []ftsearch.Field, err error) {
	for _, name := range slices.Sorted(maps.Keys(s.hashes[key])) {
		all = append(all, ftsearch.Field{Name: name, Value: s.hashes[key][name]})
	}
	return all, nil
}

// spread deals documents, which are lists of fields and values, to n shards.
func spread(t testing.TB, n int, documents ...string) []shard {
	shards := make([]shard, n)
	for i := range shards {
		ix, err := index.New(definition)
		if err != nil {
			t.Fatal(err)
		}
		shards[i] = shard{ix, map[string]map[string]string{}}
	}
	for i, line := range documents {
		s, key, hash := shards[i%n], fmt.Sprint("d", i), map[string]string{}
		for pair := range slices.Chunk(strings.Fields(line), 2) {
			hash[pair[0]] = pair[1]
		}
		doc := index.Document{Version: uint64(i), Values: make([]index.Value, len(definition.Fields))}
		for j, f := range definition.Fields {
			if value, ok := hash[f.Name]; ok && f.Type == schema.Vector {
				doc.Values[j] = index.Value{Present: true, Vectors: [][]byte{[]byte(value)}}
			} else if ok {
				doc.Values[j] = index.Value{Present: true, Strings: []string{value}}
			}
		}
		entry, err := s.Analyze(doc)
		if s.hashes[key] = hash; err != nil || s.Put(key, entry) != nil {
			t.Fatal(line, err)
		}
	}
	return shards
}

func execute(ctx context.Context, shards []shard, line string) (*Request, *Result, error) {
	r, err := Parse(words(line), definition, schema.DefaultSettings, nil)
	if err != nil {
		return nil, nil, err
	}
	var parts []*Part
	for _, s := range shards {
		part, err := r.Run(ctx, s.Index, s, nil)
		if err == nil && len(shards) > 1 {
			var b bytes.Buffer
			sent := part
			part = new(Part)
			err = errors.Join(gob.NewEncoder(&b).Encode(sent), gob.NewDecoder(&b).Decode(part))
		}
		if err != nil {
			return nil, nil, err
		}
		parts = append(parts, part)
	}
	result, err := r.Merge(ctx, parts, nil)
	return r, result, err
}

func render(v resp.Value) string {
	var parts []string
	for _, e := range v.Elems {
		parts = append(parts, render(e))
	}
	switch v.Kind {
	case resp.KindArray, resp.KindMap:
		return "[" + strings.Join(parts, " ") + "]"
	case resp.KindInt:
		return fmt.Sprint(v.Int)
	case resp.KindNull:
		return "nil"
	}
	return v.Text()
}

func written(proto int, write func(*resp.Writer)) string {
	w := resp.NewWriter(proto, nil)
	write(w)
	v, err := resp.Parse(w.Bytes())
	if err != nil {
		return err.Error()
	}
	return render(v)
}

func reply(shards []shard, line string) string {
	_, result, err := execute(context.Background(), shards, line)
	if err != nil {
		return err.Error()
	}
	return written(2, result.Write)
}

var documents = []string{
	"city Oslo tags a,b n 10 title red v \x00\x00\x80\x3f", "city Rome tags b n 3 title blue v \x00\x00\x00\x40",
	"city oslo n 8 title red extra x v \x00\x00\x40\x40", "title green",
}

var replies = [][2]string{
	{"*", "[4 [] [] [] []]"},
	{"* LIMIT 0 0", "[4]"},
	{"* LIMIT 0 0 SORTBY 1 @n MAX 1", "[4]"},
	{"* SORTBY 0 MAX 1 LOAD 1 @n", "[4 [n 10]]"},
	{"* SORTBY 0 SORTBY 1 @n MAX 1", "[4 [n 3]]"},
	{"* LOAD 4 @__key @n AS m LIMIT 1 2", "[4 [__key d1 m 3] [__key d2 m 8]]"},
	{"red LOAD * FILTER exists(@extra) APPLY @n+1 AS n", "[1 [extra x n 9 city oslo title red v \x00\x00\x40\x40]]"},
	{"* SORTBY 2 @n DESC", "[4 [n 10] [n 8] [n 3] []]"},
	{"* SORTBY 4 @city ASC @n ASC MAX 2", "[4 [city oslo n 8] [city oslo n 10]]"},
	{"@n:[0~+inf] LIMIT 0 1 APPLY 0-@n AS m SORTBY 1 @m", "[3 [n 10 m -10]]"},
	{"* FILTER exists(@n)&&@n>5 LIMIT 0 1", "[2 [n 10]]"},
	{"* GROUPBY 1 @city REDUCE COUNT 0 REDUCE SUM 1 @n AS s SORTBY 1 @s", "[3 [city nil __generated_aliascount 1 s nan] " +
		"[city rome __generated_aliascount 1 s 3] [city oslo __generated_aliascount 2 s 18]]"},
	{"* GROUPBY 0 REDUCE AVG 1 n AS a REDUCE MIN 1 n AS lo REDUCE MAX 1 n AS hi REDUCE STDDEV 1 n AS d REDUCE QUANTILE 2 n 0.5 AS q " +
		"REDUCE COUNT_DISTINCT 1 title AS c REDUCE FIRST_VALUE 4 title BY n ASC AS f", "[1 [a 7 lo 3 hi 10 d 3.60555127546 q 8 c 3 f blue]]"},
	{"green GROUPBY 0 REDUCE MIN 1 n AS lo REDUCE STDDEV 1 n AS d REDUCE FIRST_VALUE 1 n AS f REDUCE TOLIST 1 n AS l", "[1 [lo inf d 0 f nil l []]]"},
	{"red GROUPBY 0 REDUCE TOLIST 1 title AS l REDUCE RANDOM_SAMPLE 2 title 1 AS r", "[1 [l [red] r [red]]]"},
	{"@tags:{b} APPLY split(@tags) AS t GROUPBY 1 @t REDUCE COUNT 0 AS c FILTER @c>1", "[1 [t b c 2]]"},
	{"* GROUPBY 1 @title REDUCE COUNT 0 AS c GROUPBY 1 @c REDUCE COUNT 0 AS titles SORTBY 1 @c", "[2 [c 1 titles 2] [c 2 titles 1]]"},
	{"*=>[KNN~2~@v~$q~AS~d] FILTER @d>1 PARAMS 2 q \x00\x00\x00\x00 DIALECT 2", "[1 [d 4]]"},
	{"blue ADDSCORES SCORER DOCSCORE", "[1 [__score 1]]"},
	{"nothing GROUPBY 0 REDUCE COUNT 0", "[0]"},

	{"* APPLY @n+1 AS m", "Could not find the value for a parameter name, consider using EXISTS if applicable for n"},
	{"* APPLY @x AS m", "Property not loaded nor in pipeline: `x`"},
	{"* GROUPBY 1 @city SORTBY 1 @n", "Property `n` not loaded nor in schema"},
	{"* GROUPBY 1 city", "Bad arguments for GROUPBY: Unknown property `city`. Did you mean `@city`?"},
	{"* GROUPBY 2 @city @city", "Property `city` specified more than once"},
	{"* GROUPBY 0 LOAD 1 n", "LOAD cannot be applied after projectors or reducers"},
	{"* GROUPBY 0 REDUCE MEDIAN 1 n", "No such reducer: MEDIAN"},
	{"* GROUPBY 0 REDUCE HLL 1 n", "ERR REDUCE HLL is not supported"},
	{"* GROUPBY 0 REDUCE SUM 2 n n", "Unknown argument `n` at position 1 for SUM"},
	{"* SORTBY 1 DESC", "MISSING ASC or DESC after sort field (DESC)"},
	{"* SORTBY 1 @n SORTBY 1 @n", "Multiple SORTBY steps are not allowed. Sort multiple fields in a single step"},
	{"* VERBATIM FAST", "Unknown argument `FAST` at position 2 for <main>"},
	{"* FORMAT XML", "FORMAT XML is not supported"},
	{"* RETURN 1 n", "RETURN is not supported on FT.AGGREGATE"},
	{"* LOAD n", "Bad arguments for LOAD: Expected number of fields or `*`"},
	{"*" + strings.Repeat(" FILTER 1", maxSteps+1), "An aggregation is limited to 256 steps"},
	{"* APPLY split('" + strings.Repeat("a,", 50) + "') AS a APPLY @a AS b APPLY @a AS c GROUPBY 3 @a @b @c", "A row is limited to 65536 groups"},
	{"* APPLY '" + strings.Repeat("x", 1<<15) + "' AS a" + strings.Repeat(" APPLY format('%s%s',@a,@a) AS a", 8) + " GROUPBY 2 @a @__key" +
		" APPLY @a AS b APPLY @a AS c APPLY @a AS d APPLY @a AS e APPLY @a AS f APPLY @a AS g APPLY @a AS h APPLY @a AS i", string(errTooLarge)},
}

func TestReplies(t *testing.T) {
	for n := 1; n <= 3; n += 2 {
		shards := spread(t, n, documents...)
		for _, tt := range replies {
			if got := reply(shards, tt[0]); got != tt[1] {
				t.Errorf("%d groups, %.100q:\ngot  %.200q\nwant %q", n, tt[0], got, tt[1])
			}
		}
	}
}

func TestRESP3(t *testing.T) {
	_, result, _ := execute(t.Context(), spread(t, 1, documents...), "blue LOAD 1 n")
	const want = "[attributes [] format STRING results [[extra_attributes [n 3] values []]] total_results 1 warning []]"
	if got := written(3, result.Write); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGroupsAgreeWithOneIndex(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	var many []string
	for range 300 {
		many = append(many, fmt.Sprintf("city c%d tags t%d,t%d n %d", rnd.IntN(9), rnd.IntN(5), rnd.IntN(5), rnd.IntN(50)))
	}
	one, several := spread(t, 1, many...), spread(t, 4, many...)
	pick := func(options ...string) string { return " " + options[rnd.IntN(len(options))] }
	for range 200 {
		line := pick("*", "@n:[10~30]") + pick("LOAD 1 @__key", "FILTER @n%3", "APPLY split(@tags) AS city") + pick(
			"", "SORTBY 2 @n DESC", "SORTBY 2 @city @n",
			"GROUPBY 1 @city REDUCE SUM 1 n REDUCE QUANTILE 2 n 0.9 REDUCE COUNT_DISTINCT 1 n REDUCE FIRST_VALUE 4 n BY n DESC SORTBY 1 @city",
		) + pick("", "LIMIT 3 4", "LIMIT 0 100")
		if got, want := reply(several, line), reply(one, line); got != want || want[0] != '[' {
			t.Fatalf("%s:\ngot  %s\nwant %s", line, got, want)
		}
	}
}

func TestTimeoutIsAnError(t *testing.T) {
	r, _ := Parse(words("* SORTBY 1 @n"), definition, schema.DefaultSettings, nil)
	s := spread(t, 1, documents...)[0]
	ctx, cancel := context.WithCancel(t.Context())
	part, _ := r.Run(ctx, s.Index, s, nil)
	cancel()
	if result, err := r.Merge(ctx, []*Part{part}, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v", result, err)
	}
}

func TestCursors(t *testing.T) {
	r, result, _ := execute(t.Context(), spread(t, 1, documents...), "* LOAD 1 @__key WITHCURSOR COUNT 1 MAXIDLE 1000")
	synctest.Test(t, func(t *testing.T) {
		var table Cursors
		owner := Owner{"u", 7}
		first, _ := table.Open("n1", owner, result, r.Cursor)
		id := first.Next
		if !id.MayBeAt("n1") || id.MayBeAt("n2") || id >= 1<<53 || table.Read(id, Owner{"other", 7}, 0) != nil || table.Delete(id, Owner{"u", 8}) {
			t.Errorf("cursor %d does not belong to its node and its owner alone", id)
		}
		got := written(2, first.Write)
		for _, count := range []int{2, 0} {
			time.Sleep(999 * time.Millisecond)
			got += written(2, table.Read(id, owner, count).Write)
		}
		if want := fmt.Sprintf("[[4 [__key d0]] %d][[4 [__key d1] [__key d2]] %[1]d][[4 [__key d3]] 0]", id); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		for i := range maxCursors + 1 {
			if _, err := table.Open("n1", owner, result, r.Cursor); (err != nil) != (i == maxCursors) {
				t.Fatalf("cursor %d: %v", i, err)
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if all := len(table.byID); all != 0 || table.bytes.Load() != 0 {
			t.Errorf("%d idle cursors hold %d bytes", all, table.bytes.Load())
		}
	})
}

func FuzzAggregate(f *testing.F) {
	for _, tt := range replies {
		if len(tt[0]) < 300 {
			f.Add(tt[0])
		}
	}
	shards := spread(f, 2, documents...)
	f.Fuzz(func(t *testing.T, line string) {
		_, result, err := execute(t.Context(), shards, line)
		if _, isReply := errors.AsType[resp.Error](err); err != nil && !isReply {
			t.Fatalf("%q: %v", line, err)
		}
		if err == nil && written(2, result.Write)[0] != '[' {
			t.Errorf("%q has a malformed reply", line)
		}
	})
}
