package generic_test

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// TestDebugDigestOfFields checks that field expiry affects the digest, as in Redis 7.4.
func TestDebugDigestOfFields(t *testing.T) {
	our := cmdtest.NewStore(2)
	our.Do("HSET", "k", "f", "v", "g", "w")
	before := our.Do("DEBUG", "DIGEST-VALUE", "k")
	our.Do("HEXPIRE", "k", "1000", "FIELDS", "1", "f")
	if after := our.Do("DEBUG", "DIGEST-VALUE", "k"); bytes.Equal(before, after) {
		t.Error("field expiry does not change the digest")
	}
	our.Do("HPERSIST", "k", "FIELDS", "1", "f")
	if after := our.Do("DEBUG", "DIGEST-VALUE", "k"); !bytes.Equal(before, after) {
		t.Error("removing the expiry does not restore the digest")
	}
}
