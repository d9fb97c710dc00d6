package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The same settings parse identically as written by people, Windows editors and templates.
func TestLenientFileSyntax(t *testing.T) {
	const plain = "# grün\nnode-id: n\nrequirepass: geheim\nprotected-mode: no\nmaxmemory: 1000000000\ntls-auth-clients: yes\nlog-level: warn\nmaxclients: 300\n"
	want, _, err := parseArgs(nil, []string{"RAFTKV_CONFIG=" + yamlFile(t, plain)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	wide := "\xff\xfe"
	for _, r := range plain {
		wide += string([]byte{byte(r), byte(r >> 8)})
	}
	change := func(old, new string) string {
		if !strings.Contains(plain, old) {
			t.Fatalf("no %q", old)
		}
		return strings.Replace(plain, old, new, 1)
	}
	for name, text := range map[string]string{
		"mark": "\ufeff" + plain, "UTF-16": wide, "CRLF": strings.ReplaceAll(plain, "\n", "\r\n"), "CR": strings.ReplaceAll(plain, "\n", "\r"),
		"a comment in Latin-1": change("# grün", "# gr\xfcn"),
		"Helm's number":        change("1000000000", "1e+09"), "a quoted one": change("1000000000", `"1e+09"`), "a float": change("1000000000", "1000000000.0"),
		"false": change("mode: no", "mode: false"), "False": change("mode: no", "mode: False"), "quoted": change("mode: no", `mode: "no"`),
		"NO": change("mode: no", "mode: NO"), "off": change("mode: no", "mode: off"), "space": change("mode: no", `mode: " no "`),
		"True": change("clients: yes", "clients: True"), "WARN": change("warn", "WARN"), "Redis's word": change("warn", "warning"),
		"a name in another case": change("protected-mode", "Protected-Mode"), "zeros": change("300", "0300"),
		"a block": change("n\nrequirepass", "|\n  n\nrequirepass"),
	} {
		file := yamlFile(t, text)
		got, _, err := parseArgs([]string{"--config", file}, nil, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got.ConfigFile, got.Origins, got.Sources, got.SecretFiles = want.ConfigFile, want.Origins, want.Sources, want.SecretFiles
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, want)
		}
	}
}

// Errors report the correct line number, even with CRLF line endings.
func TestFileErrorsReportLine(t *testing.T) {
	for text, want := range map[string]string{
		"\r\n\r\ntimeout: soon\r\n":              `raftkv.yml, line 3: timeout: "soon" is not a whole number`,
		"# a\r\n\r\n\r\nquux: 1\r\n":             "raftkv.yml, line 4: unknown setting",
		"timeout: 1\nrequirepass:\u00a0geheim\n": "raftkv.yml, line 2: found a no-break space (U+00A0)",
		"# \u00a0\ntimeout: 1\njoin: [a":         "raftkv.yml, line 3: this is not valid YAML",
		"timeout: 1\nrequirepass: gr\xfcn\n":     "raftkv.yml, line 2: requirepass: the value is not valid UTF-8: save the file as UTF-8",
		"timeout: 1\nTimeout: 2\n":               "line 2: timeout is already set on line 1",
		"timeout: 1\n\nprotected-mode: maybe":    `line 3: protected-mode must be one of "yes","no" but got "maybe"`,
		"\nmaxmemory: 1.5e0":                     `line 2: maxmemory: "1.5e0" is not a size`,
		"maxmemory: 1e+99":                       `line 1: maxmemory: "1e+99" is not a size`,
		"\n\nmaxclients: 0":                      "line 3: maxclients must be between 1 and",
		"resp-addr: 10.1.2.3:6379":               "line 1: resp-addr 10.1.2.3:6379 can be reached from other machines",
	} {
		_, _, err := parseArgs([]string{"--node-id", "n", "--config", yamlFile(t, text)}, nil, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A secret read from a file or from a command's output often has a trailing newline.
func TestSecretsWithTrailingNewline(t *testing.T) {
	for name, source := range map[string]struct{ args, env []string }{
		"environment": {nil, []string{"RAFTKV_REQUIREPASS=abc\n", "RAFTKV_JOIN_TOKEN=abc\r\n"}},
		"flags":       {[]string{"--requirepass", "abc\r\n", "--join-token=abc\n"}, nil},
		"file":        {[]string{"--config", yamlFile(t, "requirepass: |\n  abc\njoin-token: \"abc\\n\"\n")}, nil},
	} {
		got, _, err := parseArgs(append([]string{"--node-id", "n", "--join", "a:1"}, source.args...), source.env, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got.RequirePass != "abc" || got.JoinToken != "abc" || len(got.Warnings) != 2 || strings.Contains(strings.Join(got.Warnings, ""), "abc") {
			t.Errorf("%s: %q and %q, with %q", name, string(got.RequirePass), string(got.JoinToken), got.Warnings)
		}
	}
	if _, _, err := parseArgs([]string{"--node-id", "n"}, []string{"RAFTKV_REQUIREPASS=\n"}, nil); err == nil || !strings.Contains(err.Error(), "requirepass: the value contains only a line break") {
		t.Errorf("only a newline: %v", err)
	}
	got, _, err := parseArgs([]string{"--node-id", "n"}, []string{"RAFTKV_REQUIREPASS= a b "}, nil)
	if err != nil || got.RequirePass != " a b " || len(got.Warnings) > 0 {
		t.Errorf("a password with spaces: %v, %v", got, err)
	}
	got, _, err = parseArgs([]string{"--node-id", "n"}, []string{`RAFTKV_REQUIREPASS="abc"`}, nil)
	if err != nil || got.RequirePass != `"abc"` || len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], "quotation mark") {
		t.Errorf("a password in quotation marks: %v, %v", got, err)
	}
}

// Flags and the environment accept the same forms as the file, for all commands.
func TestLenientFlagSyntax(t *testing.T) {
	got, _, err := parseArgs([]string{"--node-id", "n\n", "--protected-mode=FALSE", "--join", " a:1 , b:2\n", "--log-store", "Segments"}, []string{"RAFTKV_MAXMEMORY=2e+09\n", "RAFTKV_TIMEOUT=1e+06"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got.NodeID != "n" || got.ProtectedMode != "no" || !slices.Equal(got.Join, []string{"a:1", "b:2"}) || got.MaxMemory != 2e9 || got.Values["timeout"] != "1000000" || got.LogStore != "segments" {
		t.Errorf("%+v", got)
	}
	l, _, err := ParseLocal([]string{"--port", "07000"}, nil)
	if err != nil || l.Port != 7000 {
		t.Errorf("%+v, %v", l, err)
	}
}
