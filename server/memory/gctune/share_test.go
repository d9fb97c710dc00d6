package gctune

import (
	"testing"
	"testing/fstest"
)

func TestShare(t *testing.T) {
	const v1, v2 = "4:memory:/pod/tool\n", "0::/pod/tool\n"
	for _, tt := range []struct {
		name, membership string
		files            map[string]string
		want             Share
	}{
		{"a machine", v2, map[string]string{"v2/pod/tool/memory.max": "max"}, Share{1000 << 10, 399 << 10, 600 << 10}},
		{"v2", v2, map[string]string{
			"v2/pod/tool/memory.max": "9000", "v2/pod/tool/memory.stat": "anon 5024\nfile 3000\nshmem 10\nanon_thp 2000\n",
		}, Share{9000, 4010, 3966}},
		{"a fuller parent in v2", v2, map[string]string{
			"v2/pod/tool/memory.max": "5000", "v2/pod/tool/memory.stat": "anon 1024\n",
			"v2/pod/memory.max": "9000", "v2/pod/memory.stat": "anon 8024\n",
		}, Share{9000, 7000, 976}},
		{"a fuller parent in v1", v1, map[string]string{
			"v1/pod/tool/memory.limit_in_bytes": "9223372036854771712", "v1/pod/tool/memory.stat": "hierarchical_memory_limit 9000\ntotal_rss 1024\n",
			"v1/pod/memory.limit_in_bytes": "9000", "v1/pod/memory.stat": "rss 0\ntotal_cache 900\ntotal_rss 8024\ntotal_rss_huge 2000\n",
		}, Share{9000, 7000, 976}},
	} {
		root := fstest.MapFS{
			"proc/meminfo":        {Data: []byte("MemTotal: 1000 kB\nMemAvailable: 600 kB\n")},
			"proc/self/status":    {Data: []byte("RssAnon:\t 1 kB\n")},
			"proc/self/cgroup":    {Data: []byte(tt.membership)},
			"proc/self/mountinfo": {Data: []byte("1 1 0:1 / /v2 rw - cgroup2 cgroup2 rw\n2 1 0:2 / /v1 rw - cgroup cgroup rw,memory\n")},
		}
		for name, text := range tt.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := NewShareReader(root).Read(); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}
