package workmem

// Parsing returns the Meter on which a parser reserves. That is m, unless the command is logged in a cluster version
// that does not limit parsers.
func (m *Meter) Parsing() *Meter {
	if m == nil || m.Limit != nil && !m.Limit.LimitsParsing() {
		return nil
	}
	return m
}

// CanParse reports whether a parser may use n bytes briefly. It reserves them on m.Parsing and releases them at once,
// so the command must drop that memory before its next reservation.
func (m *Meter) CanParse(n int) bool {
	m = m.Parsing()
	defer m.Release(n)
	return m.Reserve(n)
}

// TreeBytes estimates the memory of a syntax tree for text, whatever its grammar. Each ASCII character other than a letter,
// digit or underscore may begin a node. The first nodes are free, because the limit on requests allows for them.
func TreeBytes[T string | []byte](text T) int {
	const nodeBytes, freeNodes = 200, 2
	nodes := 0
	for i := range len(text) {
		if c := text[i]; c < 0x80 && c != '_' && c-'0' > 9 && (c|0x20)-'a' > 'z'-'a' {
			nodes++
		}
	}
	return nodeBytes * max(nodes-freeNodes, 0)
}
