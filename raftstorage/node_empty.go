package raftstorage

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Untouched reports whether the store has no user resources, and no certificate data from before the given time.
// Certificate data is stored as records of the kind [state.File].
func (n *Node) Untouched(before time.Time) bool {
	s, err := n.currentStore()
	if err != nil {
		return false
	}

	var untouched bool
	err = s.db.View(func(r *state.Reader) error {
		untouched = !hasResources(r) && !hasFilesBefore(r, before)
		return nil
	})
	return err == nil && untouched
}

// hasFilesBefore reports whether certificate data was stored before the given time. An unreadable record counts as
// such.
func hasFilesBefore(r *state.Reader, before time.Time) bool {
	for rec, err := range r.List(state.File, "") {
		if err != nil || rec.CreatedAt.Before(before) {
			return true
		}
	}
	return false
}

// hasResources reports whether a user has stored a resource. An unreadable record counts as one.
func hasResources(r *state.Reader) bool {
	for _, kind := range resource.AllKinds {
		for rec, err := range r.List(kind.Name, "") {
			if err != nil || !isPreinstalled(rec) {
				return true
			}
		}
	}
	return r.Count(state.Instances, resource.DefaultNamespace, "") > 0 // lists of instances are an internal kind
}
