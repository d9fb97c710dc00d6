package indexes

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// Redis stores the spelling dictionaries in the auxiliary data of the module type scdtype00. Strings end with a NUL.
// Source: RediSearch/src/dictionary.c:SpellCheckDictAuxSave (2.0 to 8.10).
//
//	before the keys: nothing; Redis then deletes its dictionaries
//	after the keys:  count, dictionary...
//	dictionary:      name, count, (term, score)...

var dictionariesType = rdb.ModuleType{Name: rdb.AuxDictionaries, Version: 1}

func writeDictionaries(f *rdb.File, list []*schema.Dictionary) {
	f.ModuleAux(dictionariesType, rdb.BeforeKeys, func(rdb.ModuleWriter) {})
	f.ModuleAux(dictionariesType, rdb.AfterKeys, func(w rdb.ModuleWriter) {
		e := encoder{ModuleWriter: w}
		e.ints(len(list))
		for _, d := range list {
			e.text(d.Name)
			e.ints(d.Len())
			for term := range d.Terms() {
				e.text(term)
				e.Double(1)
			}
		}
	})
}

func readDictionaries(v rdb.ModuleValue) (list []Index, err error) {
	if v.ModuleType != dictionariesType {
		return nil, fmt.Errorf("the encoding version of the spelling dictionaries is %d, and only %d is supported", v.Version, dictionariesType.Version)
	}
	d := decoder{ModuleReader: v.Reader(nil)}
	d.Uint()
	d.repeat(func() {
		name, terms := d.text(), []string(nil)
		d.repeat(func() {
			terms = append(terms, d.text())
			d.Double()
		})
		if len(terms) > 0 { // older releases keep a dictionary after its last term
			list = append(list, dictionary(name, terms))
		}
	})
	if !d.End() {
		return nil, errMalformed
	}
	return list, nil
}

func dictionary(name string, terms []string) Index {
	const termsPerCommand = 1000
	x := Index{Name: name, Dictionary: true}
	for some := range slices.Chunk(terms, termsPerCommand) {
		x.Commands = append(x.Commands, append([]string{"FT.DICTADD", name}, some...))
	}
	return x
}

// checkDictionary returns the error with which RaftKV refuses the dictionary x.
func (x *Index) checkDictionary() (err error) {
	var c *schema.Catalog
	for i := 0; i < len(x.Commands) && err == nil; i++ {
		c, err = c.WithTerms(x.Name, schema.Args(x.Commands[i][2:]))
	}
	return err
}
