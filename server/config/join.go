package config

import "strings"

// checkJoin checks --join and drops this node's own address, so that all nodes can
// have the same list. If no other address is left, --join has no effect.
func (c *Config) checkJoin() error {
	var others []string
	for _, addr := range c.Join {
		addr = strings.TrimSpace(addr)
		if addr == "" && len(c.Join) > 1 {
			continue // a template may leave a comma at the end
		}
		if err := CheckDialable(addr); err != nil {
			return Usagef("--join: %v", err)
		}
		if !c.isOwnRaft(addr) {
			others = append(others, addr)
		}
	}
	c.Join = others
	return nil
}
