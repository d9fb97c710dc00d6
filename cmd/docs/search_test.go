package docs

import (
	"slices"
	"testing"
	"testing/fstest"
)

func bookOf(pages map[string]string) Book {
	dir := fstest.MapFS{}
	for topic, text := range pages {
		dir[topic+".md"] = &fstest.MapFile{Data: []byte(text)}
	}
	return Book{dir}
}

func TestSearch(t *testing.T) {
	const (
		install   = "# Install\n\nUpgrade, upgrade, upgrade."
		debian    = "## Upgrade and remove\n\n```\n# metrics\napt remove raftkv\n```"
		upgrading = "## Upgrading\n\nOne node at a time.\n\n### Rollback\n\nRestore a backup."
		monitor   = "## Monitoring\n\nMetrics are at /metrics. Watch maxmemory-policy and TLS."
		tls       = "## TLS\n\nUse certificates."
		passwords = "## Passwords\n\nSet requirepass.\n\n- Long ones.\n- Random ones."
	)
	book := bookOf(map[string]string{
		"contributing": "# Contributing\n\n## Rollback\n",
		"install":      install + "\n\n" + debian + "\n",
		"operating":    "# Operating\n\n" + upgrading + "\n\n" + monitor + "\n\n### Alerts\n\nNone.\n",
		"security":     "# Security\n\n<!-- hidden -->\n" + tls + "\n\n" + passwords + "\n",
	})
	for _, tt := range []struct{ query, topic, text string }{
		{"upgrade", "operating", upgrading}, // the shortest heading, with its subsections
		{"remove", "install", debian},
		{"tls", "security", tls},
		{"PASSWORD", "security", passwords},
		{"metrics", "operating", monitor}, // a shell comment is not a heading
		{"--maxmemory-policy", "operating", monitor},
		{"policy maxmemory", "operating", monitor},
		{"policy requirepass", "", ""},
		{"random password", "security", passwords},
		{"long random", "", ""},                                        // not in one item
		{"rollback", "operating", "### Rollback\n\nRestore a backup."}, // not the maintainers' page
		{"cert", "", ""},
		{"hidden", "", ""},
		{"?", "", ""},
	} {
		got := append(book.Search("", tt.query), Match{})[0]
		if got.Topic != tt.topic || got.Text != tt.text {
			t.Errorf("Search(%q) = %q, %q; want %q, %q", tt.query, got.Topic, got.Text, tt.topic, tt.text)
		}
	}
	if got := book.Search("install", "upgrade"); len(got) != 2 || got[0].Text != debian || got[1].InHeading {
		t.Errorf("Search in one page = %v, want %q and then the title", got, debian)
	}
}

func TestFormerTopicNames(t *testing.T) {
	book := bookOf(map[string]string{"backup": "", "modes": "", "moving": "", "install": ""})
	if got, want := book.Topics(), []string{"install", "moving", "modes", "backup"}; !slices.Equal(got, want) {
		t.Errorf("Topics() = %q, want %q", got, want)
	}
	for name, want := range map[string]string{"faces": "modes", "modes": "modes", "moving": "moving", "nosuch": ""} {
		if got, ok := book.Resolve(name); got != want || ok != (want != "") {
			t.Errorf("Resolve(%q) = %q, %v; want %q", name, got, ok, want)
		}
	}
}
