package query

import (
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/text"
)

const errNoPhonetics = "field does not support phonetics"

func isPhonetic(f *schema.Field) bool { return f.Phonetic }

// sounds reports whether the term n also matches the words that sound like it.
func (r *resolver) sounds(n *Node) bool {
	if !r.phonetic {
		return false
	}
	supported := r.among(n.Fields, isPhonetic) != noFields
	if n.attrs == nil || n.attrs.phonetic == nil {
		return supported
	}
	if !supported {
		r.failf(errNoPhonetics)
	}
	return *n.attrs.phonetic
}

// expandSegments adds an alternative that requires each word of a Chinese term, if that has several or has punctuation.
func (r *resolver) expandSegments(union, n *Node) {
	all := r.node(Intersect)
	all.Fields = n.Fields
	for word := range text.Split(n.Text, true) {
		if r.err != nil || word.Term == n.Text {
			return
		}
		if !r.isStopWord(word.Term) {
			r.expand(all, word.Term, n.Fields)
		}
	}
	if len(all.Children) > 0 {
		union.Children = append(union.Children, all)
	}
}
