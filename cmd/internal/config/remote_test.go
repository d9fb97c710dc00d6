package config

import "testing"

// CONFIG REWRITE, which Sentinel sends at every failover, keeps requirepass and adds the default
// user with the password's hash.
func TestAccessPasswordOfRewrittenFile(t *testing.T) {
	const hashOfSecret = "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"
	for _, tt := range []struct {
		requirePass, rule string
		want              Secret
	}{
		{"secret", hashOfSecret, "secret"},
		{"outdated", hashOfSecret, ""},
		{"secret", ">other", "other"},
		{"secret", "nopass", ""},
	} {
		t.Run(tt.requirePass+" "+tt.rule[:6], func(t *testing.T) {
			inDir(t, map[string]string{"redis.conf": "requirepass " + tt.requirePass + "\nuser default on " + tt.rule + " ~* &* +@all\n"})
			got, err := ReadAccess("redis.conf", nil, true)
			if err != nil || got.Password != tt.want {
				t.Errorf("got password %q, %v; want %q", string(got.Password), err, string(tt.want))
			}
		})
	}
}
