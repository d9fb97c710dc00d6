package config

import "testing"

func TestRedisVersion(t *testing.T) {
	for version, valid := range map[string]bool{
		"8.0.0": true, "7.2.11": true, "8": false, "8.4": false, "0.0.0": false, "8.0.0-rc1": false, "8.0.0\r\nrole:slave": false,
	} {
		if _, _, err := parseArgs([]string{"--node-id", "n", "--redis-version", version}, environ(), nil); (err == nil) != valid {
			t.Errorf("%q: got error %v, want valid %v", version, err, valid)
		}
	}
}
