package script

import "testing"

func TestMentionsPublish(t *testing.T) {
	for text, want := range map[string]bool{
		"":                                 false,
		"publis":                           false,
		"publish":                          true,
		"return redis.call('SPublish', 1)": true,
		"redis.call('LPUSH', 'public', 1)": false,
	} {
		if got := MentionsPublish([]byte(text)); got != want {
			t.Errorf("MentionsPublish(%q) = %v, want %v", text, got, want)
		}
	}
}
