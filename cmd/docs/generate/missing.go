package main

import "strings"

// missing lists the commands that RaftKV lacks, with the reason, except those of unsupported data
// types. Listing a container command covers all its subcommands. TestMissing checks the list
// against Redis 7.2; Redis 8.8 and Valkey 9.1 add nothing to it.
var missing = []struct{ names, why string }{
	{
		"sentinel|config sentinel|debug sentinel|flushconfig sentinel|info-cache sentinel|is-master-down-by-addr sentinel|monitor " +
			"sentinel|pending-scripts sentinel|remove sentinel|reset sentinel|set sentinel|simulate-failure",
		"These configure Sentinels or are internal to Sentinel. In RaftKV, Raft elects the leader.",
	},
}

// missingList renders missing as Markdown.
func missingList() string {
	var b strings.Builder
	for _, m := range missing {
		names := strings.Fields(strings.ToUpper(m.names))
		for i, name := range names {
			names[i] = strings.ReplaceAll(name, "|", " ")
		}
		b.WriteString(item(strings.Join(names, "`, `"), m.why))
	}
	return b.String()
}
