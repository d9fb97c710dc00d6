//go:build linux

package storm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// keyPlaceholder stands for a key in a call. All real keys have the same length as it, so they can replace it in an
// encoded request without changing the RESP lengths.
const keyPlaceholder = "THE_NEXT_KEY0"

// tags are the hash tags of the keys: one in each half of the slots.
var tags = [...]string{"{b}", "{a}"}

// A dataset is a number of keys with equal values.
type dataset struct {
	number         int
	shape          *shape
	keys           int    // a multiple of len(tags)
	size, elements int    // of each value; size is ignored for types with only numbers or short names
	tag            string // if set, the hash tag of all keys
}

func (d dataset) prefix() string { return fmt.Sprintf("d%d:", d.number) }

func (d dataset) indexName() string { return fmt.Sprint("index", d.number) }

func (d dataset) key(i int) string {
	return fmt.Sprintf("%s%s%07d", d.prefix(), cmp.Or(d.tag, tags[i%len(tags)]), i)
}

func (d dataset) String() string {
	return fmt.Sprintf("%s %d keys of type %s, each %d bytes in %d elements (%d MiB)", d.prefix(), d.keys, d.shape.groups[0], d.size, d.elements, d.keys*d.size/mib)
}

// A shape says how to create a value of one type.
type shape struct {
	groups []spec.Group // of the commands that work on it
	weight int
	// create lists commands, separated by " ; ". A part in brackets is repeated for each element. It is either the end
	// of a command or a whole command. dataset.creation substitutes the $ variables.
	create string
	schema string // for FT.CREATE, or "" if the type cannot be indexed
}

const vectorField = " VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"

// shapes use the members, paths, labels and consumer groups of package gen, and the fields of the manual's searches.
var shapes = []*shape{
	{[]spec.Group{spec.String, spec.Bitmap}, 12, "SET $key $value", ""},
	{[]spec.Group{spec.Hash}, 12, "HSET $key name paddle color red price 30 v 0000 [$name $text]",
		"name TEXT color TAG price NUMERIC v" + vectorField},
	{[]spec.Group{spec.JSON}, 6, `JSON.SET $key $ {"name":"paddle","color":"red","price":30,"v":$vector,"a":$array,"b":1,"c":"text"}`,
		"$.name AS name TEXT $.color AS color TAG $.price AS price NUMERIC $.v AS v" + vectorField},
	{[]spec.Group{spec.List}, 4, "RPUSH $key a b c [$text]", ""},
	{[]spec.Group{spec.SetGroup}, 4, "SADD $key a b c [$text]", ""},
	{[]spec.Group{spec.SortedSet, spec.Geo}, 4, "ZADD $key 1 a 2 b 3 c [$i $text]", ""},
	{[]spec.Group{spec.Stream}, 3, "[XADD $key $i-1 a $text] ; XGROUP CREATE $key g1 0", ""},
	{[]spec.Group{spec.TimeSeries}, 2, "TS.CREATE $key LABELS a 1 b 2 ; TS.MADD [$key $i 0.$i]", ""},
	{[]spec.Group{spec.HyperLogLog}, 1, "PFADD $key [$name]", ""},
	{[]spec.Group{spec.Bloom}, 1, "BF.INSERT $key CAPACITY $size ERROR 0.04 ITEMS [$name]", ""},
	{[]spec.Group{spec.Cuckoo}, 1, "CF.INSERT $key CAPACITY $size ITEMS [$name]", ""},
	{[]spec.Group{spec.CMS}, 1, "CMS.INITBYDIM $key $words 2 ; CMS.INCRBY $key [$name 1]", ""},
	{[]spec.Group{spec.TopK}, 1, "TOPK.RESERVE $key 10 $words 1 0.9 ; TOPK.ADD $key [$name]", ""},
	{[]spec.Group{spec.TDigest}, 1, "TDIGEST.CREATE $key ; TDIGEST.ADD $key [$i]", ""},
	{[]spec.Group{spec.Search}, 1, "[FT.SUGADD $key $name $i PAYLOAD $text]", ""},
}

func drawShape(r *rand.Rand) *shape {
	var weighted []*shape
	for _, s := range shapes {
		weighted = append(weighted, slices.Repeat([]*shape{s}, s.weight)...)
	}
	return oneOf(r, weighted...)
}

// creation returns the calls that create one key.
func (d dataset) creation() (calls [][]string) {
	value, texts := randomLetters(d.size), make([]string, d.elements)
	for i := range texts {
		texts[i] = value[i*d.size/d.elements : (i+1)*d.size/d.elements]
	}
	ofValue := strings.NewReplacer("$key", keyPlaceholder, "$value", value, "$array", `["`+strings.Join(texts, `","`)+`"]`,
		"$vector", "[1]", "$size", strconv.Itoa(d.size), "$words", strconv.Itoa(d.size/8))
	for command := range strings.SplitSeq(d.shape.create, " ; ") {
		head, repeated, repeats := strings.Cut(strings.TrimSuffix(command, "]"), "[")
		call := strings.Fields(ofValue.Replace(head))
		for i := 0; repeats && i < d.elements; i++ {
			name := string(rune('a'+i%8)) + when(i >= 8, strconv.Itoa(i))
			ofElement := strings.NewReplacer("$key", keyPlaceholder, "$i", strconv.Itoa(i+1), "$name", name, "$text", texts[i])
			if call = append(call, strings.Fields(ofElement.Replace(repeated))...); head == "" {
				calls, call = append(calls, call), nil
			}
		}
		if call != nil {
			calls = append(calls, call)
		}
	}
	return calls
}

// indexCreation returns the call that indexes the data set.
func (d dataset) indexCreation() []string {
	return strings.Fields(fmt.Sprintf("FT.CREATE %s ON %s PREFIX 1 %s SCHEMA %s", d.indexName(), d.shape.groups[0], d.prefix(), d.shape.schema))
}

func randomLetters(n int) string {
	r, text := rand.NewPCG(1, 1), make([]byte, n)
	for i := range text {
		text[i] = 'a' + byte(r.Uint64()%26)
	}
	return string(text)
}
