package generic

import (
	"bytes"
	"testing"
)

// TestDebugDigestOfFields checks that field expiry affects the digest, as in Redis 7.4.
func TestDebugDigestOfFields(t *testing.T) {
	our := newOurs(2)
	our.do("HSET", "k", "f", "v", "g", "w")
	before := our.do("DEBUG", "DIGEST-VALUE", "k")
	our.do("HEXPIRE", "k", "1000", "FIELDS", "1", "f")
	if after := our.do("DEBUG", "DIGEST-VALUE", "k"); bytes.Equal(before, after) {
		t.Error("field expiry does not change the digest")
	}
	our.do("HPERSIST", "k", "FIELDS", "1", "f")
	if after := our.do("DEBUG", "DIGEST-VALUE", "k"); !bytes.Equal(before, after) {
		t.Error("removing the expiry does not restore the digest")
	}
}
