package server

import (
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/metrics"
	"github.com/raftkv/raftkv/server/search"
)

var (
	descIndexes   = metrics.NewGauge("search_indexes", "Search indexes on this node that are ready, building or failed.", "state")
	descDocuments = metrics.NewGauge("search_documents", "Documents in all search indexes.")
	descInvalid   = metrics.NewGauge("search_rejected_documents", "Keys that an index omits because a value does not fit its field.")
	descIndexSize = metrics.NewGauge("search_bytes", "Memory used by search indexes.")
	descProgress  = metrics.NewGauge("search_build_ratio", "Progress of the slowest index build; 1 if there is none.")
	descPending   = metrics.NewGauge("search_pending_keys", "Changed keys that await indexing.")
	descUnlinked  = metrics.NewGauge("search_unlinked_vectors", "New vectors that are not yet part of an HNSW graph. Queries compare them one by one meanwhile.")
)

// SearchMemory returns the memory of the search indexes, and what they are expected to grow by until they are current.
func (s *Server) SearchMemory() (used, pending int64) {
	return s.commands.Search.Memory()
}

// TrackRebuilds starts the background task on which Rebuilding depends. Call it once the node has started.
func (s *Server) TrackRebuilds() { s.commands.Search.TrackRebuilds() }

// Rebuilding reports whether the search indexes have yet to catch up after a start or a snapshot; see
// search.Engine.Rebuilding.
func (s *Server) Rebuilding(replaying bool) bool { return s.commands.Search.Rebuilding(replaying) }

func (s *Server) startSearch(o *Options, rep Replicator) *search.Engine {
	sh := s.shared
	cfg := search.Config{
		Machine: sh.Machine, Cluster: rep, Node: sh.NodeID, Queries: o.Queries, Groups: o.Groups, Dir: o.SearchDir, Keys: o.Keys,
		ErrorCodes: o.SearchErrorCodes, Go: s.background, Stopping: sh.Stopping, Log: o.Logger,
	}
	if budget := o.Memory; budget != nil {
		cfg.MemoryLimit, cfg.Capacity = budget.SearchLimit, budget.SearchCapacity
	}
	return s.search.Start(cfg)
}

// describeSearch returns nil if there are no indexes.
func (s *Server) describeSearch() *diagnosis.Search {
	t := diagnosis.Search(s.commands.Search.Totals())
	if t.Indexes == 0 {
		return nil
	}
	return &t
}

func (s *Server) collectSearch(out metrics.Scrape) {
	t := s.commands.Search.Totals()
	out.Int(descIndexes, t.Indexes-t.Building-t.Failed, "ready")
	out.Int(descIndexes, t.Building, "building")
	out.Int(descIndexes, t.Failed, "failed")
	out.Int(descDocuments, t.Documents)
	out.Int(descInvalid, t.Rejected)
	out.Int(descIndexSize, t.Bytes)
	out.Float(descProgress, t.Progress)
	out.Int(descPending, t.Pending)
	out.Int(descUnlinked, t.Unlinked)
}
