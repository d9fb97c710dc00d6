package redisconf

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/textfile"
)

var testKinds = map[string]Kind{
	"requirepass": Scalar, "maxmemory": Scalar, "log-level": Scalar, "log-format": Scalar, "logfile": Path, "join": List,
	"client-output-buffer-limit": Words,
}

// inDir makes a new directory with the given files the working directory.
func inDir(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func load(stdin string, args ...string) (*Config, error) {
	line, err := ParseArgs(args)
	var r Reader
	if err == nil {
		err = r.ReadCommandLine(line, strings.NewReader(stdin))
	}
	if err != nil {
		return nil, err
	}
	return Translate(r.Directives, testKinds)
}

func TestValues(t *testing.T) {
	for _, tt := range []struct {
		text  string
		flags []string
		name  string
		want  string
	}{
		{`requirepass "a b\x41\n\q\""`, nil, "requirepass", "a bA\nq\""},
		{`requirepass 'a\'b\n'`, nil, "requirepass", `a'b\n`},
		{`requirepass a#b`, nil, "requirepass", "a#b"},
		{`requirepass a"b c"`, nil, "requirepass", "ab c"},
		{"\ufeff \tRequirePass\t\"X\" \r\n  # requirepass \"y\r\n", nil, "requirepass", "X"},
		{"requirepass a\nrequirepass \"\"", nil, "requirepass", ""},
		{"requirepass a", []string{"--requirepass", "-b 'c"}, "requirepass", "-b 'c"},
		{"requirepass a", []string{"--requirepass", "-"}, "requirepass", "-"},
		{"", []string{"--requirepass=--a=b"}, "requirepass", "--a=b"},
		{"", []string{`--RequirePass "a b"`}, "requirepass", "a b"},
		{"maxmemory 512 MB", nil, "maxmemory", "512 MB"},
		{"loglevel warning", nil, "log-level", "warning"},
		{"log-format legacy", nil, "log-format", "text"},
		{"primaryauth x", nil, "masterauth", "x"},
		{"slave-priority 5", nil, "replica-priority", "5"},
		{"save 900 1\nsave 300 10", nil, "save", "900 1 300 10"},
		{"save 900 1\nsave \"\"", nil, "save", ""},
		{"save 900 1", []string{"--save", "60", "1"}, "save", "60 1"},
		{"save 900 1", []string{"--save", `""`}, "save", ""},
		{"save 900 1", []string{"--save", "''", "--save", " 60  1"}, "save", "60 1"},
		{"", []string{"--bind", `"127.0.0.1" '::1'`}, "bind", "127.0.0.1 ::1"},
		{"save 900 1", []string{"--save", "--port", "1"}, "save", ""},
		{"bind a\nbind b -::1", nil, "bind", "b -::1"},
		{"", []string{"--bind", "127.0.0.1", "-::1", "--port", "1"}, "bind", "127.0.0.1 -::1"},
		{"", []string{"--bind", "* -::*"}, "bind", "* -::*"},
		{"join a:1 b:1\njoin c:1", nil, "join", "a:1,b:1,c:1"},
		{
			"client-output-buffer-limit normal 0 0 0", []string{"--client-output-buffer-limit", "pubsub", "32mb", "8mb", "60"},
			"client-output-buffer-limit", "normal 0 0 0 pubsub 32mb 8mb 60",
		},
		{"logfile a.log\ndir /x\ndir y", nil, "logfile", "/x/y/a.log"},
		{"logfile \"\"\ndir /x", nil, "logfile", ""},
	} {
		inDir(t, map[string]string{"redis.conf": tt.text})
		c, err := load("", append([]string{"redis.conf"}, tt.flags...)...)
		if err != nil {
			t.Errorf("%q %q: %v", tt.text, tt.flags, err)
		} else if got, ok := c.Settings[tt.name]; !ok || got.Value() != tt.want {
			t.Errorf("%q %q: %s is %q, want %q", tt.text, tt.flags, tt.name, got.Args, tt.want)
		}
	}
}

func TestIncludes(t *testing.T) {
	inDir(t, map[string]string{
		"etc/redis.conf": "join first\ninclude conf.d/*.conf\ninclude none/*\ndir sub\ninclude x.conf\ninclude x.conf\njoin last",
		"conf.d/b.conf":  "join b", "conf.d/a.conf": "join a", "conf.d/.a.conf": "join hidden", "conf.d/c.txt": "join c",
		"sub/x.conf": "join x", "sub/flag.conf": "\nport 1",
	})
	c, err := load("join stdin", "etc/redis.conf", "--port", "2", "--include", "flag.conf", "--join", "flag", "-")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.Value("join"), "first,a,b,x,x,last,stdin,flag"; got != want {
		t.Errorf("got order %s, want %s", got, want)
	}
	if got, want := c.Settings["port"], (Directive{"port", []string{"1"}, "sub/flag.conf", 2, true}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestBuiltInModulesMayBeLoaded(t *testing.T) {
	const text = "loadmodule /usr/local/lib/redis/modules/rejson.so\nloadmodule ./modules/redisbloom/redisbloom.so"
	if _, err := load(text, "--loadmodule", "/opt/redis-stack/lib/redisearch.so", "-"); err != nil {
		t.Error(err)
	}
}

func TestErrors(t *testing.T) {
	files := map[string]string{"a.conf": "include b.conf", "b.conf": "\ninclude ./a.conf", "empty.conf": "", "large.conf": strings.Repeat("#", maxBytes/2)}
	inDir(t, files)
	for text, want := range map[string]string{
		"\n\nprot 1":                              `standard input, line 3: unknown directive "prot"`,
		"port\u00a01":                             "a no-break space",
		"port":                                    "line 1: port: the value is missing",
		"port 1 # the port":                       "a comment needs a line of its own",
		"bind ::1 # local":                        "a comment needs a line of its own",
		"port = 1":                                "with a space only",
		"port 65536":                              "from 0 to 65535",
		"bind 127.0.0.1:6379":                     "omit the port",
		"bind a,b":                                "separate addresses with spaces",
		"requirepass 1 hunter2":                   "requirepass: wrong number of arguments",
		`requirepass "hunter2`:                    "line 1: unbalanced quotes",
		`requirepass "hunter"2`:                   "line 1: unbalanced quotes",
		"requirepass a\x00b":                      "zero byte",
		"rename-command GET":                      "wrong number of arguments",
		"dbfilename a/b.rdb":                      "without a directory",
		"slaveof 10.0.0.1 6379":                   "replicaof: a node cannot follow another server",
		"loadmodule redistimeseries.so OTHER 1":   "is not supported",
		"loadmodule x.so":                         "modules are not supported",
		"loadmodule /lib/redisgraph.so":           "modules are not supported",
		"loadmodule redisbloom.so ERROR_RATE 0.1": "without arguments",
		"sentinel monitor a b":                    "does not monitor other servers",
		"min-slaves-to-write 1":                   "majority",
		"include missing.conf":                    `line 1: include: cannot read "missing.conf": no such file`,
		"include .":                               "is a directory",
		"include [":                               "syntax error in pattern",
		"include a.conf":                          `b.conf, line 2: include: cannot read "a.conf": the file includes itself`,

		strings.Repeat("dir a\n", maxDirLen):               "the path is longer",
		"include large.conf\ninclude large.conf":           "too large (limit 16 MiB)",
		strings.Repeat("include empty.conf\n", maxFiles+1): "too many configuration files (limit 1024)",
		strings.Repeat("join abcdefg\n", maxValue/8+1):     "longer than",
		"bind" + strings.Repeat(" ::1", maxBind+1):         "at most 16 addresses",
	} {
		_, err := load(text, "-")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%.50q: got %v, want %q and no password", text, err, want)
		}
	}
	if _, err := load("replicaof NO ONE\nmin-replicas-to-write 0\ndatabases 1\nslowlog-entry-max-argc 0", "-"); err != nil {
		t.Errorf("harmless values: %v", err)
	}
}

func TestIncludeDepth(t *testing.T) {
	files := map[string]string{fmt.Sprint("f", maxDepth+1): ""}
	for i := range maxDepth + 1 {
		files[fmt.Sprint("f", i)] = fmt.Sprint("include f", i+1)
	}
	inDir(t, files)
	if _, err := load("", "f1"); err != nil {
		t.Error(err)
	}
	if _, err := load("", "f0"); err == nil || !strings.Contains(err.Error(), "nested more than 16 deep") {
		t.Errorf("got %v", err)
	}
}

func TestReadUsers(t *testing.T) {
	inDir(t, map[string]string{"good": "# c\r\n\r\nUSER a\ton  >\"x ~*\r\n", "bad": "user a\n>hunter2\n"})
	users, err := ReadUsers("good")
	if want := []Directive{{"user", []string{"a", "on", `>"x`, "~*"}, "good", 3, false}}; err != nil || !reflect.DeepEqual(users, want) {
		t.Errorf("got %+v, %v; want %+v", users, err, want)
	}
	if _, err := ReadUsers("bad"); err == nil || err.Error() != "bad, line 2: expected the word user, a name and rules" {
		t.Errorf("got %v", err)
	}
}

func TestListeners(t *testing.T) {
	got := Listeners("-::* *", 1, 2)
	want := []Listener{
		{"tcp4", "0.0.0.0:2", false, true}, {"tcp6", "[::]:2", true, true}, {"tcp4", "0.0.0.0:1", false, false}, {"tcp6", "[::]:1", true, false},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := append(Listeners("*", 0, 0), Listeners("", 1, 2)...); len(got) > 0 {
		t.Errorf("got %v, want none", got)
	}
}

func TestIsConf(t *testing.T) {
	for text, want := range map[string]bool{
		"# a: b\n\nbind ::1": true, "Port\t1": true, "": false, "node-id: a": false, "node-id : a": false, "--- # x\n": false,
		"s3-endpoint x": true, "bio_cpulist 0": true, "1 2": false,
		"- a": false, `{ "a": 1 }`: false, "? a": false, "%YAML 1.2": false,
	} {
		if got := IsConf([]byte(text)); got != want {
			t.Errorf("IsConf(%q) = %v", text, got)
		}
	}
}

// Any text yields a configuration or a one-line error with its position.
func FuzzTranslate(f *testing.F) {
	for _, seed := range []string{"bind * -::*\nport 0", `user "" ""`, `"" x`, "save\nsave 1 2", `bind ""`, "rename-command a ''", "dir a\nlogfile b", "maxmemory 1 GB"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := Reader{files: maxFiles} // so that include opens no file
		err := r.Parse("x.conf", textfile.Decode(data))
		if err == nil {
			_, err = Translate(r.Directives, testKinds)
		}
		if err != nil && (strings.ContainsAny(err.Error(), "\r\n") || !strings.HasPrefix(err.Error(), "x.conf, line ")) {
			t.Errorf("%q: %q", data, err)
		}
	})
}
