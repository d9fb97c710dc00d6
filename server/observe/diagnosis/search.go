package diagnosis

import "fmt"

// Search describes a node's search indexes. It names none, because a report needs no permission for their keys.
type Search struct {
	Indexes   int64 `json:"indexes"`
	Documents int64 `json:"documents"`
	Bytes     int64 `json:"bytes"`
	Building  int64 `json:"building"`
	// Progress is that of the build that has the most left to do, from 0 to 1.
	Progress float64 `json:"progress"`
	Pending  int64   `json:"pending_keys"`
	Unlinked int64   `json:"unlinked_vectors"`
	Rejected int64   `json:"rejected_documents"`
	Failed   int64   `json:"failed"`
	Failure  string  `json:"failure,omitempty"` // of one failed index
}

func (s *Search) check(add func(code Code, severity Severity, cause, next string)) {
	switch {
	case s == nil:
	case s.Failed > 0:
		add(SearchIndex, Warning, fmt.Sprintf(" cannot serve %d of %d search indexes: %s", s.Failed, s.Indexes, s.Failure),
			"Its log names them. Add memory, delete data or run FT.DROPINDEX; the node builds an index again once it fits.")
	case s.Building > 0:
		add(SearchIndex, Notice, fmt.Sprintf(" is building %d of %d search indexes (%.0f%% done)", s.Building, s.Indexes, 100*s.Progress),
			"Queries wait meanwhile. Let the node finish before you restart another.")
	}
}
