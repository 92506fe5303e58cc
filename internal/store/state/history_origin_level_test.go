package state

import "testing"

// During an upgrade, an administrator who has logged in can still make changes.
func TestPersonWaitsForItsLevel(t *testing.T) {
	for _, level := range []int{LevelDeployments, LevelPersons} {
		origin := Origin{Author: "k3Jx", Person: "ada@example.com", Deployment: true}.ForFeatureLevel(level)
		if got := (&Command{Origin: &origin}).Level(); got != level {
			t.Errorf("at level %d, %+v needs level %d", level, origin, got)
		}
	}
}
