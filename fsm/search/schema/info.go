package schema

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// InfoPairs is the number of pairs that WriteInfo writes.
const InfoPairs = 4

// WriteInfo writes the first pairs of the map that FT.INFO returns. Client libraries read some of them by position.
func (d *Definition) WriteInfo(w *resp.Writer) {
	writePair(w, "index_name", d.Name)
	w.Simple("index_options")
	writeList(w, d.options())
	w.Simple("index_definition")
	d.writeRule(w)
	w.Simple("attributes")
	w.Array(len(d.Fields))
	for i := range d.Fields {
		d.Fields[i].writeInfo(w)
	}
}

// WriteStopWords writes the value of FT.INFO's stopwords_list, which Redis shows only with CustomStopWords.
func (d *Definition) WriteStopWords(w *resp.Writer) { writeList(w, d.StopWords) }

func (d *Definition) writeRule(w *resp.Writer) {
	var before, after words // the pairs around default_score
	before.addIf(d.Filter != "", "filter", d.Filter)
	before.addIf(d.Language != DefaultLanguage, "default_language", d.Language)
	before.addIf(d.LanguageField != "", "language_field", d.LanguageField)
	after.addIf(d.ScoreField != "", "score_field", d.ScoreField)
	after.addIf(d.PayloadField != "", "payload_field", d.PayloadField)
	after = append(after, "indexes_all", strconv.FormatBool(d.IndexAll))
	w.Map(3 + (len(before)+len(after))/2)
	writePair(w, "key_type", d.On.String())
	w.Simple("prefixes")
	writeList(w, d.Prefixes)
	writeWords(w, before)
	w.Simple("default_score")
	w.Double(d.Score)
	writeWords(w, after)
}

// writeInfo writes a map. In RESP2, the flags follow the pairs instead of being one of them.
func (f *Field) writeInfo(w *resp.Writer) {
	pairs, flags := 3, f.flags()
	switch {
	case f.Type == Text, f.Type == Tag, f.Type == GeoShape:
		pairs++
	case f.Type == Vector && f.Vector.Algorithm == HNSW:
		pairs += 6
	case f.Type == Vector && f.Vector.Algorithm == Vamana:
		pairs += 4 + f.Vector.vamanaPairs()
	case f.Type == Vector:
		pairs += 4
	}
	if w.Proto() == 2 {
		w.Array(2*pairs + len(flags))
	} else {
		w.Map(pairs + 1)
	}
	writeWords(w, words{"identifier", f.Identifier, "attribute", f.Name, "type", f.Type.String()})
	switch f.Type {
	case Text:
		w.Simple("WEIGHT")
		w.Double(f.Weight)
	case Tag:
		writePair(w, "SEPARATOR", strings.TrimRight(string([]byte{f.Separator}), "\x00"))
	case GeoShape:
		writePair(w, "coord_system", f.Coordinates.String())
	case Vector:
		f.Vector.writeInfo(w)
	}
	if w.Proto() != 2 {
		w.Simple("flags")
		w.Array(len(flags))
	}
	writeWords(w, flags)
}

func (f *Field) flags() (c words) {
	c.addIf(f.CaseSensitive, "CASESENSITIVE")
	c.addIf(f.Sortable, "SORTABLE")
	c.addIf(f.Unnormalized, "UNF")
	c.addIf(f.NoStem, "NOSTEM")
	c.addIf(f.NoIndex, "NOINDEX")
	c.addIf(f.SuffixTrie, "WITHSUFFIXTRIE")
	c.addIf(f.IndexEmpty, "INDEXEMPTY")
	c.addIf(f.IndexMissing, "INDEXMISSING")
	return c
}

func (v *VectorOptions) writeInfo(w *resp.Writer) {
	writeWords(w, words{"algorithm", v.Algorithm.String(), "data_type", v.Type.String(), "dim"})
	w.Int(int64(v.Dim))
	if writePair(w, "distance_metric", v.Metric.String()); v.Algorithm == HNSW {
		w.Simple("M")
		w.Int(int64(v.M))
		w.Simple("ef_construction")
		w.Int(int64(v.EFConstruction))
	} else if v.Algorithm == Vamana {
		v.writeVamanaInfo(w)
	}
}

func writePair(w *resp.Writer, name, value string) { writeWords(w, words{name, value}) }

func writeList(w *resp.Writer, list []string) {
	w.Array(len(list))
	writeWords(w, list)
}

// writeWords writes simple strings like Redis, except for text that they cannot hold.
func writeWords(w *resp.Writer, list []string) {
	for _, s := range list {
		if strings.ContainsAny(s, "\r\n") {
			w.BulkString(s)
		} else {
			w.Simple(s)
		}
	}
}

// WriteNames writes the reply of FT._LIST.
func (c *Catalog) WriteNames(w *resp.Writer) {
	var names words
	for _, d := range c.List() {
		names = append(names, d.Name)
	}
	for _, d := range c.Drops() {
		names.addIf(d.Listed, d.Name)
	}
	w.Set(len(names))
	writeWords(w, names)
}
