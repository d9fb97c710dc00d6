package main

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server"
	"github.com/raftkv/raftkv/server/search/aggregate"
	"github.com/raftkv/raftkv/server/search/ftsearch"
)

// searchCommands lists the search commands of Redis 8.10, except those that only its own nodes send.
const searchCommands = `FT.ADD FT.AGGREGATE FT.ALIASADD FT.ALIASDEL FT.ALIASLIST FT.ALIASUPDATE FT.ALTER FT.CONFIG FT.CREATE FT.CURSOR FT.DEL FT.DICTADD
FT.DICTDEL FT.DICTDUMP FT.DROP FT.DROPINDEX FT.EXPLAIN FT.EXPLAINCLI FT.GET FT.HYBRID FT.INFO FT.MGET FT.PROFILE FT.SEARCH FT.SPELLCHECK
FT.SUGADD FT.SUGDEL FT.SUGGET FT.SUGLEN FT.SYNDUMP FT.SYNUPDATE FT.TAGVALS FT._LIST FT._ALIASADDIFNX FT._ALIASDELIFX FT._ALTERIFNX
FT._CREATEIFNX FT._DROPIFX FT._DROPINDEXIFX`

// searchOptions lists the less common options of Redis 8.10's search commands. Each replaces the question mark in a command. What
// follows a slash completes the option, and is not shown.
var searchOptions = []struct{ where, command, options string }{
	{"`FT.CREATE`", "FT.CREATE i ? SCHEMA t TEXT", "ASYNC, INDEXALL ENABLE, MAXTEXTFIELDS, NOSCOREIDX, PAYLOAD_FIELD/ p, SKIPINITIALSCAN, TEMPORARY/ 9"},
	{"Fields", "FT.CREATE i SCHEMA t TEXT ?", "PHONETIC/ dm:en, WITHSUFFIXTRIE, INDEXEMPTY, INDEXMISSING"},
	{"Field types", "FT.CREATE i SCHEMA f ?", "GEO, GEOSHAPE"},
	{"Languages", "FT.CREATE i LANGUAGE ? SCHEMA t TEXT", "arabic, armenian, basque, catalan, chinese, danish, dutch, english, finnish, french, " +
		"german, greek, hindi, hungarian, indonesian, irish, italian, lithuanian, malay, nepali, norwegian, portuguese, romanian, russian, " +
		"serbian, spanish, swedish, tagalog, tamil, turkish, yiddish"},
	{"`FT.SEARCH`", "FT.SEARCH i * ?", "BM25STD_TANH_FACTOR/ 4, EXPANDER PHONETIC, EXPLAINSCORE/ WITHSCORES, FORMAT EXPAND, LOAD/ 1 t, PAYLOAD/ p, " +
		"WITHCURSOR, WITHPAYLOADS, WITHRAWIDS"},
	{"`KNN`", "FT.SEARCH i *=>[KNN,1,@v,$q,?] PARAMS 2 q aaaa DIALECT 2", "SEARCH_BUFFER_CAPACITY/,9, SEARCH_WINDOW_SIZE/,9, USE_SEARCH_HISTORY/,ON"},
	{"`FT.AGGREGATE`", "FT.AGGREGATE i * ?", "EXPANDER/ SBSTEM, EXPLAINSCORE/ WITHSCORES, FORMAT EXPAND, NOCONTENT, PAYLOAD/ p, WITHPAYLOADS, WITHRAWIDS, " +
		"WITHSCHEMA, WITHSCORES, WITHSORTKEYS"},
	{"Reducers", "FT.AGGREGATE i * GROUPBY 0 REDUCE ?", "COLLECT/ 3 FIELDS 1 @t, COUNT_DISTINCTISH/ 1 @t, HLL/ 1 @t, HLL_SUM/ 1 @t, RANDOM_SAMPLE/ 2 @t 1"},
	{"Functions", "FT.AGGREGATE i * APPLY ? AS x", "case/(1,2,3), geodistance/(1,2,3,4), matched_terms/()"},
	{"`FT.HYBRID`", "FT.HYBRID i SEARCH * VSIM @v $q PARAMS 2 q aaaa ?", "EXPLAINSCORE, FORMAT EXPAND, NOSORT, WITHCURSOR"},
}

// searchRefusals renders the commands that the server does not declare, and the options that its parsers refuse.
func searchRefusals() (string, error) {
	def, err := schema.ParseCreate(schema.Args(strings.Fields(
		"FT.CREATE i ON JSON SCHEMA $.t AS t TEXT $.v AS v VECTOR SVS-VAMANA 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")))
	if err != nil {
		return "", err
	}
	var b strings.Builder
	list := func(where string, names []string) {
		if len(names) > 0 {
			b.WriteString(wrap("- "+where+": `"+strings.Join(names, "`, `")+"`", "  "))
		}
	}
	declared := server.New(server.Options{}, nil, fsm.New()).Commands()
	list("Commands", slices.DeleteFunc(strings.Fields(searchCommands), func(name string) bool {
		return slices.ContainsFunc(declared, func(c spec.Command) bool { return c.Name == name && !c.Unavailable })
	}))
	for _, group := range searchOptions {
		var refused []string
		for option := range strings.SplitSeq(group.options, ", ") {
			name, rest, _ := strings.Cut(option, "/")
			if parseSearch(strings.Replace(group.command, "?", name+rest, 1), def) != nil {
				refused = append(refused, name)
			}
		}
		list(group.where, refused)
	}
	return b.String(), nil
}

// parseSearch returns the error of a search command on the index def.
func parseSearch(command string, def *schema.Definition) (err error) {
	switch args := schema.Args(strings.Fields(command)); string(args[0]) {
	case "FT.CREATE":
		_, err = schema.ParseCreate(args)
	case "FT.SEARCH":
		_, err = ftsearch.Parse(args[2:], def, schema.DefaultSettings, nil)
	case "FT.AGGREGATE":
		_, err = aggregate.Parse(args[2:], def, schema.DefaultSettings, nil)
	default:
		_, err = aggregate.ParseHybrid(args[2:], def, schema.DefaultSettings, nil)
	}
	return err
}
