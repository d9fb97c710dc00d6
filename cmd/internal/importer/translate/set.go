package translate

import "slices"

const noMemberExpiry = "RaftKV does not support expiry of set members"

// saddex translates SADDEX to SADD. If the command sets an expiry, the translation is reported as
// partial.
func saddex(dst []command, args command, now int64) ([]command, string) {
	before, members, after := cutList(args[2:], "MEMBERS", 1)
	options := slices.DeleteFunc(slices.Concat(before, after), func(word []byte) bool { return is(word, "MNX", "MXX", "KEEPTTL") })
	expiry, ok := expiryOf(options, now)
	if members == nil || !ok {
		return nil, malformed
	}
	if dst = append(dst, append(newCommand("SADD", args[1]), members[2:]...)); expiry != nil {
		return dst, noMemberExpiry
	}
	return dst, ""
}
