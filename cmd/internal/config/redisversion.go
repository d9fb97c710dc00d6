package config

import "regexp"

// redisVersionForm is the form that clients can parse.
var redisVersionForm = regexp.MustCompile(`^[1-9]\d?\.\d{1,2}\.\d{1,3}$`)

// checkRedisVersion validates --redis-version, which may be empty.
func checkRedisVersion(version string) error {
	if version != "" && !redisVersionForm.MatchString(version) {
		return Usagef("--redis-version must be three numbers, such as 8.0.0, not %q", version)
	}
	return nil
}
