package shard

import (
	"bytes"
	"encoding/json"
	"strings"
)

// UnmarshalJSON decodes a PackedTable, and otherwise has the same result as the default decoding. Pinned slots make a
// table long, so the exact form that encoding/json writes is parsed without reflection.
func (t *Table) UnmarshalJSON(data []byte) (err error) {
	if packed, ok := bytes.CutPrefix(data, []byte(`"`+packedPrefix)); ok {
		*t, err = unpack(bytes.TrimSuffix(packed, []byte(`"`)))
		return err
	}
	if *t == nil {
		if parsed, ok := parseTable(data); ok {
			*t = parsed
			return nil
		}
	}
	return json.Unmarshal(data, (*[]Span)(t))
}

func parseTable(data []byte) (t Table, ok bool) {
	p := tableParser{rest: string(data)}
	t = make(Table, 0, bytes.Count(data, []byte("}"))/2)
	for separator := "["; p.skip(separator); separator = "," {
		var s Span
		s.Slots.First = int(p.number(`{"Slots":{"First":`))
		s.Slots.Last = int(p.number(`,"Last":`))
		s.Group = p.name(`},"Group":"`)
		if p.skip(`,"Epoch":`) {
			s.Epoch = p.number("")
		}
		s.Pinned = p.skip(`,"Pinned":true`)
		s.Force = p.skip(`,"Force":true`)
		if p.failed || !p.skip("}") {
			return nil, false
		}
		t = append(t, s)
	}
	return t, len(t) > 0 && p.rest == "]"
}

type tableParser struct {
	rest   string
	names  []string // the last few, so that spans share them and do not keep the input alive
	failed bool
}

// skip consumes a prefix, and reports whether it was there.
func (p *tableParser) skip(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

// number consumes a prefix and up to nine digits, which fit any integer type of a Span.
func (p *tableParser) number(prefix string) (n uint64) {
	const maxDigits = 9
	found, i := p.skip(prefix), 0
	for ; i < len(p.rest) && '0' <= p.rest[i] && p.rest[i] <= '9'; i++ {
		n = 10*n + uint64(p.rest[i]-'0')
	}
	p.failed = p.failed || !found || i == 0 || i > maxDigits || i > 1 && p.rest[0] == '0'
	p.rest = p.rest[i:]
	return n
}

// name consumes a prefix, a valid group name and the closing quote.
func (p *tableParser) name(prefix string) string {
	const maxShared = 16
	found := p.skip(prefix)
	name, rest, closed := strings.Cut(p.rest, `"`)
	p.rest, p.failed = rest, p.failed || !found || !closed
	for _, known := range p.names {
		if known == name {
			return known
		}
	}
	name, p.failed = strings.Clone(name), p.failed || CheckName(name) != nil
	p.names = append(p.names[:min(len(p.names), maxShared-1)], name)
	return name
}
