package builtin

import "testing"

func TestZoneCacheHasOneSpelling(t *testing.T) {
	loaded := map[any]bool{}
	for _, name := range []string{"Africa/Lagos", "Africa//Lagos", "./Africa/Lagos"} {
		if zone, err := loadZone(name); err == nil {
			loaded[zone] = true
		}
	}

	cached := 0
	for _, zone := range zones.Range {
		if loaded[zone] {
			cached++
		}
	}
	if cached != 1 {
		t.Errorf("%d spellings are cached, want 1", cached)
	}
}
