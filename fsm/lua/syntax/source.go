package syntax

import "strings"

// Source formats a chunk name for error messages, like luaO_chunkid. The result is shorter than
// size bytes. A name that starts with @ or = is a label; any other name is the source text itself.
func Source(name string, size int) string {
	name, _, _ = strings.Cut(name, "\x00")
	switch {
	case strings.HasPrefix(name, "="):
		return name[1:min(len(name), size)]
	case strings.HasPrefix(name, "@"):
		const overhead = len(" '...' ") + 1
		if name = name[1:]; len(name) > size-overhead {
			return "..." + name[len(name)-(size-overhead):]
		}
		return name
	}
	const overhead = len(` [string "..."] `) + 1
	line := name
	if i := strings.IndexAny(line, "\n\r"); i >= 0 {
		line = line[:i]
	}
	if line = line[:min(len(line), size-overhead)]; line == name {
		return `[string "` + line + `"]`
	}
	return `[string "` + line + `..."]`
}
