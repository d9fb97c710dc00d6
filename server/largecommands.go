package server

// ReleasedRequests returns the total size of the large commands whose memory has been released so far.
func (s *Server) ReleasedRequests() int64 { return s.shared.LargeCommands().Released() }
