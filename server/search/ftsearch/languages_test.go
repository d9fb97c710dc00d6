package ftsearch

import (
	"slices"
	"strings"
	"testing"
)

func wantKeys(t *testing.T, s *store, want string, args ...string) {
	t.Helper()
	_, result := s.search(t, args...)
	if got := strings.Join(slices.Sorted(slices.Values(keysOf(result))), " "); got != want {
		t.Errorf("%q: got %q, want %q", args, got, want)
	}
}

func TestPhoneticFields(t *testing.T) {
	s := withHashes(t, "SCHEMA name TEXT NOSTEM PHONETIC dm:en note TEXT",
		[]string{"a", "name", "John Smith", "note", "phone"}, []string{"b", "name", "Jon Smyth"}, []string{"c", "note", "Jon 2015"})
	for query, want := range map[string]string{
		"john": "a b", "@name:(jon smithe)": "a b", "@name:jon=>{$phonetic:false}": "b", "@note:john": "", "fone": "",
		`"jon smith"`: "", "w'?*JN'": "", "w'<*'": "", "2016": "",
	} {
		wantKeys(t, s, want, query, "DIALECT", "2")
	}
	wantKeys(t, s, "a", "john", "VERBATIM")
	wantKeys(t, s, "a", "john", "EXPANDER", "SBSTEM")
	wantKeys(t, s, "a b", "john", "EXPANDER", "PHONETIC")
}

func TestChinese(t *testing.T) {
	s := withHashes(t, "LANGUAGE chinese SCHEMA t TEXT",
		[]string{"a", "t", "今天的天气很好，我们去公园散步。"}, []string{"b", "t", "公园里有Redis客户端"})
	for query, want := range map[string]string{
		"公园": "a b", "天气": "a", "散步公园": "a", `"公园散步"`: "a", `"散步公园"`: "", "redis客户端": "b", "气很": "",
	} {
		wantKeys(t, s, want, query, "DIALECT", "2")
	}
	if _, result := s.search(t, "天气", "HIGHLIGHT"); !strings.HasPrefix(result.Rows[0].Fields[0].Value, "今天的<b>天气</b>很好") {
		t.Errorf("got %v", result.Rows[0].Fields)
	}
}
