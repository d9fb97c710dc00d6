package settings

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

var statedDefault = regexp.MustCompile(`\(default: ([0-9]\w*)\)`)

func TestDeclarations(t *testing.T) {
	values := New()
	for _, d := range All() {
		for _, name := range []string{d.Name, d.Alias} {
			if name != "" && (Find(name) != d || name != strings.ToLower(name)) {
				t.Errorf("the name %s is declared twice, or is not in lower case", name)
			}
		}
		if d.Scope == 0 || d.Kind == 0 && d.Scope != Constant {
			t.Errorf("%s has no scope or no type", d.Name)
		}
		if (d.Scope == Startup || d.Own) && d.Flag == nil {
			t.Errorf("%s needs a flag", d.Name)
		}
		want, err := d.Parse(d.Default)
		if err != nil {
			t.Errorf("the default of %s: %v", d.Name, err)
		}
		if got := values.Get(d); got != strings.Replace(want, "replica 256mb 64mb 60 pubsub 32mb 8mb", "slave 268435456 67108864 60 pubsub 33554432 8388608", 1) {
			t.Errorf("%s starts as %q, want %q", d.Name, got, want)
		}
		if d.Flag == nil {
			continue
		}
		if m := statedDefault.FindStringSubmatch(d.Flag.Help); m != nil {
			if stated, _ := d.Parse(m[1]); stated != want {
				t.Errorf("the help of %s states the default %s, want %s", d.Name, m[1], want)
			}
		}
	}
}

// The log accepts exactly the values that CONFIG SET does.
func TestClusterSettingsFollowTheLog(t *testing.T) {
	logged := 0
	for _, s := range system.Settings() {
		d := Find(s.Name)
		if (d == nil || d.Scope != Cluster) != s.Hidden {
			t.Errorf("%s: hidden %v, declaration %v", s.Name, s.Hidden, d)
		}
		if d == nil || s.Hidden {
			continue
		}
		logged++
		if d.Kind == Text {
			continue
		}
		if d.Kind == Enum && int64(len(d.Choices)) != s.Max+1 {
			t.Fatalf("%s has %d choices for the values 0 to %d", s.Name, len(d.Choices), s.Max)
		}
		for _, n := range []int64{s.Min, s.Default, s.Max} {
			if canonical, err := d.Parse(d.Decode(n)); err != nil || d.Encode(canonical) != n {
				t.Errorf("%s: %d comes back as %q, %v", s.Name, n, canonical, err)
			}
		}
	}
	if got := len(InScope(Cluster)); got != logged {
		t.Errorf("%d settings are cluster-wide, but the log knows %d", got, logged)
	}
}

func TestInertSettingIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	s, d := New(), Find("hz")
	for _, step := range []struct {
		value string
		lines int
	}{{"10", 0}, {"20", 1}, {"10", 1}, {"30", 1}} {
		s.SetInert(d, step.value, slog.New(slog.NewTextHandler(&out, nil)))
		if got := strings.Count(out.String(), "\n"); got != step.lines || s.Get(d) != step.value {
			t.Errorf("after hz %s: value %s, %d log lines, want %d", step.value, s.Get(d), got, step.lines)
		}
	}
}

func TestActivate(t *testing.T) {
	s, log := New(), slog.New(slog.DiscardHandler)
	s.Activate(Find("save"), "1 1", true)
	s.Activate(Find("aof-load-truncated"), "no", false)
	for _, step := range [][3]string{{"save", "2 2", ""}, {"aof-load-truncated", "no", ""}, {"aof-load-truncated", "yes", "aof-load-truncated"}} {
		d := Find(step[0])
		if s.SetInert(d, step[1], log); s.Get(d) != step[1] || strings.Join(s.Ignored(), " ") != step[2] {
			t.Errorf("%q: got %q, and %q are ignored", step, s.Get(d), s.Ignored())
		}
	}
}

func TestIgnored(t *testing.T) {
	s, log := New(), slog.New(slog.DiscardHandler)
	s.Set(Find("lookahead"), "2")
	for _, step := range [][2]string{{"hz", "20"}, {"activedefrag", "yes"}, {"dynamic-hz", "no"}, {"dynamic-hz", "yes"}, {"lookahead", "3"}} {
		s.SetInert(Find(step[0]), step[1], log)
	}
	if got, want := strings.Join(s.Ignored(), " "), "activedefrag hz"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
