package config

// checkSentinelLogin validates the flags that give the Sentinel listener its own login.
func (c *Config) checkSentinelLogin() error {
	switch own := c.SentinelPass != ""; {
	case own && c.SentinelNoPass:
		return Usagef("--sentinel-requirepass and --sentinel-nopass cannot be combined")
	case own && c.SentinelAddr == "":
		return Usagef("--sentinel-requirepass requires --sentinel-addr")
	case c.SentinelNoPass && c.SentinelAddr == "":
		return Usagef("--sentinel-nopass requires --sentinel-addr")
	}
	return nil
}
