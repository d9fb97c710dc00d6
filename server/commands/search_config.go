package commands

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/settings"
)

// searchOptions maps the options of FT.CONFIG to cluster settings, or to those in fixedSearchSettings.
var searchOptions = []struct{ name, setting string }{
	{"BM25STD_TANH_FACTOR", system.SearchTanhFactor},
	{"DEFAULT_DIALECT", system.SearchDialect},
	{"DEFAULT_SCORER", system.SearchScorer},
	{"MAXAGGREGATERESULTS", system.SearchMaxAggregateResults},
	{"MAXEXPANSIONS", system.SearchMaxPrefixExpansions},
	{"MAXPREFIXEXPANSIONS", system.SearchMaxPrefixExpansions},
	{"MAXSEARCHRESULTS", system.SearchMaxResults},
	{"MINPREFIX", system.SearchMinPrefix},
	{"ON_TIMEOUT", searchOnTimeout},
	{"TIMEOUT", system.SearchTimeout},
	{"_MAX_FOREGROUND_TIMEOUT_LIMIT", searchForegroundLimit},
}

const (
	searchOnTimeout        = "search-on-timeout"
	searchForegroundLimit  = "search-_max-foreground-timeout-limit"
	searchUnstableFeatures = "search-enable-unstable-features"
)

// fixedSearchSettings holds the Redis search settings that are fixed in RaftKV, each with the value that matches
// RaftKV's behavior.
var fixedSearchSettings = map[string]string{
	searchOnTimeout:        "fail", // a query never returns a partial result
	searchForegroundLimit:  "0",    // no query runs on a thread that other clients need
	searchUnstableFeatures: "yes",  // COLLECT needs no opt-in
}

// fixedSearchParameter returns the parameter for one of fixedSearchSettings.
func fixedSearchParameter(name string) parameter {
	only := fixedSearchSettings[name]
	check := func(_ caller, value string) (func(), error) {
		if !strings.EqualFold(value, only) {
			return nil, settings.Error("only " + only + " is supported")
		}
		return func() {}, nil
	}
	return parameter{name: name, get: func(caller) string { return only }, check: check, fixed: true}
}

func declFTConfig() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Search, Flags: adminClientFlags, Since: "8.0.0", Cost: "O(1)", Summary: summary,
				Categories: spec.CatAdmin | spec.CatDangerous, // the flags of a module's command imply no categories
			},
			run: run,
		}
	}
	set := sub("SET", "option value", "Changes an option for the whole cluster.", cmdFTConfigSet)
	// Unlike in Redis, @search does not include it, because it affects the queries of all users.
	set.Recategorized = spec.Recategorization{From: feature.SearchCategories, Categories: spec.CatAdmin | spec.CatDangerous}
	return command{
		Command: spec.Command{
			Name: "FT.CONFIG", Group: spec.Search, Since: "8.0.0", Cost: "Depends on subcommand.", Differs: true,
			Summary: "Reads and changes the search-* settings by their older names.",
		},
		sub: []command{
			sub("GET", "option", "Returns the options that match a pattern.", cmdFTConfigGet),
			helpCommand("FT.CONFIG", spec.Search, spec.Loading|spec.Stale, "8.0.0"),
			set,
		},
	}
}

func cmdFTConfigGet(s caller, args [][]byte, w *resp.Writer) error {
	s.catchUp()
	var found [][2]string
	for _, o := range searchOptions {
		value, fixed := fixedSearchSettings[o.setting]
		if o.setting == system.SearchScorer {
			value = schema.Scorers[s.shared.Machine.Setting(o.setting)]
		} else if !fixed {
			value = strconv.FormatInt(s.shared.Machine.Setting(o.setting), 10)
		}
		if glob.Match(spec.Upper(args[2]), o.name) {
			found = append(found, [2]string{o.name, value})
		}
	}
	if w.Proto() == 2 {
		w.Array(len(found))
	} else {
		w.Map(len(found))
	}
	for _, pair := range found {
		if w.Proto() == 2 {
			w.Array(2)
		}
		w.Simple(pair[0])
		w.BulkString(pair[1])
	}
	return nil
}

func cmdFTConfigSet(s caller, args [][]byte, w *resp.Writer) error {
	name, value := spec.Upper(args[2]), string(args[3])
	for _, o := range searchOptions {
		switch only, fixed := fixedSearchSettings[o.setting]; {
		case o.name != name:
			continue
		case fixed && strings.EqualFold(value, only):
			return replyOKOnSuccess(w, nil)
		case fixed:
			return schema.Unsupported(name + " other than " + strings.ToUpper(only))
		case value == "-1" && strings.HasSuffix(name, "RESULTS"): // no limit
			value = strconv.Itoa(1 << 31)
		}
		c, err := parseConfigSet(s, [][]byte{[]byte(o.setting), []byte(value)})
		if err == nil {
			err = c.replicate(s, args)
		}
		return replyOKOnSuccess(w, err)
	}
	return resp.Errorf("Invalid option: %.128s is unknown or not supported", name)
}
