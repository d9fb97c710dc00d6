package spec

import "strings"

// WriteDocs writes the command's COMMAND DOCS entry, without the name that precedes it. Source:
// redis/src/server.c:addReplyCommandDocs (7.0).
func WriteDocs(w Reply, c *Command) {
	args := c.Arguments()
	group, module := string(c.Group), c.Group.Module()
	if module != "" {
		group = "module"
	}
	texts := [][2]string{{"summary", c.Summary}, {"since", c.Since}, {"group", group}, {"complexity", c.Cost}, {"module", module}}
	n := 0
	for _, t := range texts {
		if t[1] != "" {
			n++
		}
	}
	since, replacement, deprecated := c.deprecation()
	flags, history := c.docFlags(deprecated), c.History()
	for _, more := range []bool{len(flags) > 0, since != "", replacement != "", len(history) > 0, len(args) > 0, len(c.Subcommands) > 0} {
		if more {
			n++
		}
	}
	w.Map(n)
	for _, t := range texts {
		writePair(w, t[0], t[1])
	}
	if len(flags) > 0 {
		w.BulkString("doc_flags")
		writeStatusSet(w, "", flags)
	}
	writePair(w, "deprecated_since", since)
	writePair(w, "replaced_by", replacement)
	if len(history) > 0 {
		w.BulkString("history")
		w.Set(len(history))
		for _, change := range history {
			w.Array(2)
			w.BulkString(change.Version)
			w.BulkString(change.Text)
		}
	}
	if len(args) > 0 {
		w.BulkString("arguments")
		writeArguments(w, args)
	}
	if len(c.Subcommands) > 0 {
		w.BulkString("subcommands")
		w.Map(len(c.Subcommands))
		for i := range c.Subcommands {
			w.BulkString(c.Subcommands[i].FullName())
			WriteDocs(w, &c.Subcommands[i])
		}
	}
}

// docFlags returns Redis's doc_flags. "syscmd" marks commands not meant for applications.
func (c *Command) docFlags(deprecated bool) (flags []string) {
	if deprecated {
		flags = append(flags, "deprecated")
	}
	switch c.FullName() {
	case "debug", "pfdebug", "pfselftest", "replconf", "restore-asking":
		flags = append(flags, "syscmd")
	}
	return flags
}

// deprecation parses c.Deprecated.
func (c *Command) deprecation() (since, replacement string, ok bool) {
	if c.Deprecated == "" {
		return "", "", false
	}
	since, replacement, _ = strings.Cut(c.Deprecated, ";")
	since = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(since), "since "))
	return since, strings.TrimSpace(replacement), true
}

// writePair writes name and text, unless text is empty.
func writePair(w Reply, name, text string) {
	if text != "" {
		w.BulkString(name)
		w.BulkString(text)
	}
}

func writeArguments(w Reply, args []Argument) {
	w.Array(len(args))
	for i := range args {
		args[i].write(w)
	}
}

func (a *Argument) write(w Reply) {
	flags := a.flagNames()
	n := 2
	for _, more := range []bool{a.KeySpec > 0, a.Token != "", len(flags) > 0, len(a.Arguments) > 0} {
		if more {
			n++
		}
	}
	w.Map(n)
	writePair(w, "name", a.Name)
	writePair(w, "type", string(a.Type))
	if a.KeySpec > 0 {
		w.BulkString("key_spec_index")
		w.Int(int64(a.KeySpec - 1))
	}
	if a.Token == `""` {
		w.BulkString("token")
		w.BulkString("")
	} else {
		writePair(w, "token", a.Token)
	}
	if len(flags) > 0 {
		w.BulkString("flags")
		writeStatusSet(w, "", flags)
	}
	if len(a.Arguments) > 0 {
		w.BulkString("arguments")
		writeArguments(w, a.Arguments)
	}
}

func (a *Argument) flagNames() []string {
	var bits uint64
	for i, set := range [...]bool{a.Optional, a.Multiple, a.MultipleToken} {
		if set {
			bits |= 1 << i
		}
	}
	return appendBits(nil, bits, []string{"optional", "multiple", "multiple_token"})
}
