package murmur

import "testing"

// The sums were recorded from Redis's functions.
func TestSums(t *testing.T) {
	const seed = 1919
	for _, tt := range []struct {
		text   string
		want64 uint64
		want32 uint32
	}{
		{"", 0xc44299d4a85eb63, 0x4a8566e0},
		{"a", 0xc324de2185c95197, 0xf23cf517},
		{"é!", 0x51795ee297497b80, 0x61aa26c6},
		{"four", 0x9a9f3b67a09360e6, 0x5a13b2b8},
		{"seven 7", 0x3a79ab4709402890, 0x102958d7},
		{"eight 88", 0x898963fb8b38f3ae, 0xedf8d726},
		{"the quick brown fox", 0x1603c0a69feda507, 0xd36b41f},
	} {
		if got64, got32 := Sum64([]byte(tt.text), seed), Sum32([]byte(tt.text), seed); got64 != tt.want64 || got32 != tt.want32 {
			t.Errorf("%q: got %#x and %#x, want %#x and %#x", tt.text, got64, got32, tt.want64, tt.want32)
		}
	}
}
