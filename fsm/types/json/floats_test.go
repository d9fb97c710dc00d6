package json_test

import (
	"encoding/hex"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

// The payloads are the replies of Redis 8.8.0 with RedisJSON 8.8.0 to DUMP. For an array with a rounded 32-bit element,
// want is its reply to JSON.GET. For the other arrays, it has the values that Redis returns for the path $[*].
var narrowedArrays = []struct{ name, payload, want string }{
	{"FP32", "078145e25238df912c040517d85554cdcccc3dcdcc2cc0d00f494000007a44e5074f37000e003c4df67fb2fa68fc", "[0.1,-2.7,3.14159,1000.0,0.00001234]"},
	{"FP16", "078145e25238df912c040507d85444662e6632000e00a8f79c01943b374a", "[0.0999755859375,0.199951171875]"},
	{"BF16", "078145e25238df912c04050ada0001000044cd3d4d3e000e006ad33b4966f76472", "[0.10009765625,0.2001953125]"},
	{"FP64", "078145e25238df912c040513d856509a9999999999b93f000000000000e03f000e00fcad7015e46518ae", "[0.1,0.5]"},
	{"16 bits without FPHA", "078145e25238df912c040505d854420024000e00c1aacb5b41df11f7", "[0.015625]"},
	{"32 bits without FPHA", "078145e25238df912c040507d8554439b49649000e0006b9697487783aea", "[1234567.125]"},
	{
		"outside of typed arrays", "078145e25238df912c04051fa36176d85548cdcccc3dcdcc4c3e6166fa3dcccccd616d82fa3dcccccd6178000e00ae896b76c7d12bf2",
		`{"v":[0.1,0.2],"f":0.10000000149011612,"m":[0.10000000149011612,"x"]}`,
	},
}

func TestRestoreOfNarrowedArrays(t *testing.T) {
	n := newNode(t)
	for _, tt := range narrowedArrays {
		payload, _ := hex.DecodeString(tt.payload)
		n.want("OK", "RESTORE", "k", "0", string(payload), "REPLACE")
		if got := n.do("JSON.GET", "k"); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestShortFloatsNeedTheirVersion(t *testing.T) {
	const payload = "\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x04\x05\x07\xd8\x55\x44\xcd\xcc\xcc\x3d\x00\x0e\x00\x28\x60\xce\xb7\xfb\x76\x13\xa5"
	for _, tt := range []struct{ command, before, after string }{
		{"RESTORE|k|0|" + payload, "[0.10000000149011612]", "[0.1]"},
		{"JSON.SET|k|$|[0.015625]|FPHA|FP16", "[0.015625]", "[0.015625]"},
	} {
		for version, want := range map[uint64]string{14: tt.before, feature.Newest: tt.after} {
			if got := replyAt(version, tt.command+";JSON.GET|k"); got != want {
				t.Errorf("%.12q at version %d: got %s, want %s", tt.command, version, got, want)
			}
		}
	}
}
