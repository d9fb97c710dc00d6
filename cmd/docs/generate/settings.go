package main

import (
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// settings renders the reference of node settings, by group.
func settings() (string, error) {
	all, err := config.Settings()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	group := ""
	for _, s := range all {
		if s.Group != group {
			if group != "" {
				b.WriteByte('\n')
			}
			group = s.Group
			b.WriteString("### " + strings.TrimSuffix(group, ":") + "\n\n")
		}
		b.WriteString(item(s.Usage, s.Help))
	}
	return b.String(), nil
}
