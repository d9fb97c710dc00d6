package schema

// Settings holds the cluster's search-* settings, which FT.CONFIG also reads and changes.
type Settings struct {
	Dialect             int   // of a query that names none
	Timeout             int64 // milliseconds for a query that names no timeout; 0 means no limit
	MaxSearchResults    int64 // the highest offset plus count of FT.SEARCH
	MaxAggregateResults int64 // the most rows that FT.AGGREGATE returns
	MinPrefix           int64 // the shortest prefix that a query may expand, in characters
	MaxPrefixExpansions int64 // the most terms that one prefix, suffix or pattern may expand to
}

// DefaultSettings holds the defaults. They are Redis's, except that queries may take longer and expand further,
// because exceeding a limit is an error here rather than a partial result.
var DefaultSettings = Settings{
	Dialect: 1, Timeout: 10_000, MaxSearchResults: 1_000_000, MaxAggregateResults: 1 << 31, MinPrefix: 2, MaxPrefixExpansions: 100_000,
}
