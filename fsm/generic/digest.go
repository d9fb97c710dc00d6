package generic

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// debugDigest implements DEBUG DIGEST, which covers all databases.
func debugDigest(v *keyspace.View, _ command.Args, w *resp.Writer) error {
	var all datatype.Digest
	for db := range v.EachDB {
		v.Within(db, func(v *keyspace.View) {
			if v.Len() == 0 {
				return
			}
			all.MixNumber(uint32(db))
			v.Each(func(e keyspace.Entry) bool {
				var part datatype.Digest
				part.Mix(e.Key())
				digestValue(v, e, &part)
				all.Xor(part[:])
				return true
			})
		})
	}
	w.Simple(all.String())
	return nil
}

// debugDigestValue implements DEBUG DIGEST-VALUE, which excludes key names.
func debugDigestValue(v *keyspace.View, args command.Args, w *resp.Writer) error {
	w.Array(len(args) - 2)
	for _, key := range args[2:] {
		var part datatype.Digest
		if e, ok := v.PeekUndeclared(key); ok {
			digestValue(v, e, &part)
		}
		w.Simple(part.String())
	}
	return nil
}

// digestValue adds a key's value to d.
func digestValue(v *keyspace.View, e keyspace.Entry, d *datatype.Digest) {
	if value, ok := datatype.Of(e); ok {
		value.Digest(v, d)
	} else {
		text, _ := e.Text()
		d.MixNumber(0) // OBJ_STRING
		d.MixText(text)
	}
	if e.ExpireAt() != 0 {
		d.Xor([]byte("!!expire!!"))
	}
}
