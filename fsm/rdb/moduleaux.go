package rdb

// Besides values, a module may store auxiliary data: its type's ID, a number that says when Redis loads the data, and
// fields as in a value. A server without that type refuses the file. Source: redis/src/rdb.c:rdbSaveSingleModuleAux.

// The types of the search module that have auxiliary data. A Reader returns that data as an auxiliary field with the
// type's name; see ModuleAux.
const (
	AuxIndexes      = "ft_index0" // the definitions of indexes
	AuxDictionaries = "scdtype00" // the spelling dictionaries
)

// AuxSearchCopied is an auxiliary field of RaftKV's files. It says that the search module's data, which follows, repeats
// other auxiliary fields, so a Reader skips that data. Its value has a line for each difference between the two.
const AuxSearchCopied = "raftkv-search-copied"

// A Phase tells a module which part of its auxiliary data follows. Redis accepts either anywhere in a file.
type Phase uint64

// The phases.
const (
	BeforeKeys Phase = 1 + iota
	AfterKeys
)

// ModuleAux writes the auxiliary data of a module type, whose fields are written by write.
func (f *File) ModuleAux(t ModuleType, when Phase, write func(ModuleWriter)) {
	f.flushIfFull()
	f.w.b = append(f.w.b, codeModuleAux)
	f.w.module(t, func(w ModuleWriter) {
		w.Uint(uint64(when))
		write(w)
	})
}

// moduleAux reads the auxiliary data of a module type.
func (r *Reader) moduleAux() {
	const maxSearchSize = 64 << 20
	s, rec := &r.s, &r.record
	id, limit := s.length(), 0
	name := moduleTypeOf(id).Name
	if name == AuxIndexes || name == AuxDictionaries {
		if limit = maxSearchSize; r.searchCopied {
			s.skipModule()
			return
		}
	}
	start := s.offset()
	s.capture(appendLength(r.value[:0], id), limit)
	nonzero := s.skipModule()
	r.value = s.endCapture()
	switch {
	case nonzero <= 1: // a module that is loaded but unused writes only its Phase, and counts of 0
	case s.offset()-start+footerSize < int64(limit):
		rec.What, rec.Key, rec.Value = Aux, []byte(name), r.value
	default:
		rec.What, rec.Why = Foreign, "auxiliary data of module type "+name
	}
}

// ModuleAux interprets the value of the auxiliary field AuxIndexes or AuxDictionaries. Its first field is a Phase.
func ModuleAux(value []byte) ModuleValue {
	var o Object
	(&reader{rest: value}).module(&o)
	return o.Module
}
