package lua

import "strings"

// knownNames lists identifiers that are common in scripts.
const knownNames = `KEYS ARGV redis call pcall error_reply status_reply sha1hex log setresp replicate_commands ok err
tonumber tostring type next pairs ipairs unpack select error assert setmetatable getmetatable rawget rawset rawequal xpcall
string sub len rep format find match gmatch gsub byte char lower upper reverse
table insert remove concat sort getn maxn math floor ceil max min abs random randomseed pow sqrt fmod huge
cjson encode decode null cmsgpack pack struct bit band bor bxor lshift rshift n __index __newindex`

// known is a hash table of the interned knownNames, which table lookups can compare by pointer.
var known = newKnown()

func newKnown() (table [1024]*object) {
	for _, name := range strings.Fields(knownNames) {
		hash := hashText(name)
		i := hash % uint32(len(table))
		for table[i] != nil {
			i = (i + 1) % uint32(len(table))
		}
		table[i] = &object{kind: String, shared: true, hash: hash, text: name}
	}
	return table
}

// knownObject returns the interned object for name, or nil.
func knownObject(name string, hash uint32) *object {
	for i := hash % uint32(len(known)); known[i] != nil; i = (i + 1) % uint32(len(known)) {
		if o := known[i]; o.hash == hash && o.text == name {
			return o
		}
	}
	return nil
}

// internKeys replaces each key of t that is in knownNames with its interned object.
func (t *Table) internKeys() {
	for i := range t.nodes {
		key := &t.nodes[i].key
		if s, ok := key.Text(); ok {
			if o := knownObject(s, hashText(s)); o != nil {
				key.ref = o
			}
		}
	}
}
