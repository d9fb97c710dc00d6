package schema

import (
	"cmp"
	"slices"
	"strings"
)

// membership states that a term belongs to a group of synonyms.
type membership struct{ term, group string }

func (d *Definition) memberships() (list []membership) {
	for _, s := range d.Synonyms {
		for _, group := range s.Groups {
			list = append(list, membership{s.Term, group})
		}
	}
	return list
}

// UpdateSynonyms returns d with the terms that an FT.SYNUPDATE command adds to a group.
func (d *Definition) UpdateSynonyms(args [][]byte) (*Definition, error) {
	added, err := parseSynonyms(args)
	if err != nil {
		return nil, err
	}
	next := *d
	if !NewWords(args[3:]).Accept("SKIPINITIALSCAN") { // as in Alter
		next.Skips = nil
	}
	return next.withSynonyms(append(d.memberships(), added...))
}

func parseSynonyms(args [][]byte) (list []membership, err error) {
	if err := checkSize(args); err != nil {
		return nil, err
	}
	w := NewWords(args[2:])
	group := w.name("group")
	// Synonyms are expanded in queries, so an update applies to all documents without the scan that this skips.
	w.Accept("SKIPINITIALSCAN")
	for w.Len() > 0 {
		list = append(list, membership{lower(w.name("term")), group})
	}
	return list, w.Err()
}

func (d *Definition) withSynonyms(list []membership) (*Definition, error) {
	slices.SortFunc(list, func(a, b membership) int {
		return cmp.Or(strings.Compare(a.term, b.term), strings.Compare(a.group, b.group))
	})
	next := *d
	next.Synonyms = nil
	for _, m := range slices.Compact(list) {
		if n := len(next.Synonyms); n == 0 || next.Synonyms[n-1].Term != m.term {
			next.Synonyms = append(next.Synonyms, Synonym{Term: m.term})
		}
		last := &next.Synonyms[len(next.Synonyms)-1]
		last.Groups = append(last.Groups, m.group)
	}
	return next.seal(nil)
}

// synonymCommands returns an FT.SYNUPDATE for each group.
func (d *Definition) synonymCommands() (commands [][]string) {
	list := d.memberships()
	slices.SortStableFunc(list, func(a, b membership) int { return strings.Compare(a.group, b.group) })
	for i, m := range list {
		if i == 0 || m.group != list[i-1].group {
			commands = append(commands, []string{"FT.SYNUPDATE", d.Name, m.group})
			if strings.EqualFold(m.term, "SKIPINITIALSCAN") { // the first would be taken for the option
				commands[len(commands)-1] = append(commands[len(commands)-1], m.term)
			}
		}
		commands[len(commands)-1] = append(commands[len(commands)-1], m.term)
	}
	return commands
}
