package schema

// Settings holds the cluster's search-* settings, which FT.CONFIG also reads and changes.
type Settings struct {
	Dialect             int   // of a query that names none
	Timeout             int64 // milliseconds for a query that names no timeout; 0 means no limit
	MaxSearchResults    int64 // the highest offset plus count of FT.SEARCH
	MaxAggregateResults int64 // the most rows that FT.AGGREGATE returns
	MinPrefix           int64 // the shortest prefix that a query may expand, in characters
	MaxPrefixExpansions int64 // the most terms that one prefix, suffix or pattern may expand to
	Scorer              int   // the position in Scorers of the scorer of a query that names none
	TanhFactor          int   // of a query that names no BM25STD_TANH_FACTOR
}

// Scorers lists the scoring functions. A setting stores the position, so the order must not change.
var Scorers = []string{"BM25STD", "BM25STD.NORM", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE", "HAMMING"}

// MaxTanhFactor is the limit of BM25STD_TANH_FACTOR.
const MaxTanhFactor = 10000

// DefaultSettings holds the defaults. They are Redis's, except that queries may take longer and expand further,
// because exceeding a limit is an error here rather than a partial result.
var DefaultSettings = Settings{
	Dialect: 1, Timeout: 10_000, MaxSearchResults: 1_000_000, MaxAggregateResults: 1 << 31, MinPrefix: 2, MaxPrefixExpansions: 100_000,
	TanhFactor: 4,
}
