package system

import "github.com/raftkv/raftkv/fsm/search/schema"

// The settings of search, which have Redis's names. Apply does not read them.
const (
	SearchDialect             = "search-default-dialect"
	SearchMaxAggregateResults = "search-max-aggregate-results"
	SearchMaxPrefixExpansions = "search-max-prefix-expansions"
	SearchMaxResults          = "search-max-search-results"
	SearchMinPrefix           = "search-min-prefix"
	SearchScorer              = "search-default-scorer"
	SearchTanhFactor          = "search-bm25std-tanh-factor"
	SearchTimeout             = "search-timeout"
)

// SearchSettings returns the settings of search that are in force.
func (s *State) SearchSettings() schema.Settings {
	return schema.Settings{
		Dialect: int(s.Setting(SearchDialect)), Timeout: s.Setting(SearchTimeout),
		MaxSearchResults: s.Setting(SearchMaxResults), MaxAggregateResults: s.Setting(SearchMaxAggregateResults),
		MinPrefix: s.Setting(SearchMinPrefix), MaxPrefixExpansions: s.Setting(SearchMaxPrefixExpansions),
		Scorer: int(s.Setting(SearchScorer)), TanhFactor: int(s.Setting(SearchTanhFactor)),
	}
}
