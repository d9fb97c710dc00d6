package groups

import (
	"testing"
	"testing/synctest"
)

func TestLostUsersCheckNeedsAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
		s.preset(2)
		home, g2 := s.groups[0], s.group("g2")
		check := func(name string, force, want bool) {
			if err := home.admin.checkLostUsers(t.Context(), force); (err == nil) != want {
				t.Errorf("%s: got %v, want success: %v", name, err, want)
			}
		}
		check("same users", false, true)
		g2.handlers.Delete(topicUsers.Name)
		check("older binary", false, true)
		g2.setDown(true)
		check("no answer", false, false)
		check("no answer, with FORCE", true, true)
	})
}
