package history

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Undo is what brings resources back to what they were.
type Undo struct {
	// Reverts is the transaction that it undoes, or 0.
	Reverts uint64
	// Warnings tell what stays as it is.
	Warnings lint.Findings

	steps []step
}

// step brings back one resource.
type step struct {
	was  state.Record // without data if there was none
	cond state.Condition
}

// Credentials says what a revert does with the secrets, keys and tokens that a transaction has changed or deleted.
// Neither choice is a safe default: an old value may have leaked, and a new one may not be meant for the old upstream.
type Credentials string

// The choices. Without one, such a transaction is not reverted.
const (
	Restore Credentials = "restore"
	Keep    Credentials = "keep"
)

// Revert undoes a whole transaction. It is refused if a resource has changed since, if something that came later
// needs what would go, or if something is gone that is needed by what would come back.
func Revert(db *state.DB, index uint64, credentials Credentials) (*Undo, error) {
	if credentials != "" && credentials != Restore && credentials != Keep {
		return nil, resource.Errorf(resource.BadRequest, "credentials must be restore or keep, not %q", credentials)
	}
	u := &Undo{Reverts: index}
	return u, db.View(func(r *state.Reader) error {
		t, err := r.Transaction(index)
		switch {
		case err != nil:
			return err
		case t == nil:
			return resource.Errorf(resource.NotFound, "the history has no transaction %d", index)
		case len(t.Changes) == 0 && t.Canary.ID != "":
			return resource.Errorf(
				resource.Conflict, "transaction %d records that a canary was %s, and changed no resource", index,
				t.Canary.Action,
			)
		case len(t.Changes) == 0:
			return resource.Errorf(
				resource.Conflict,
				"transaction %d restored a backup and cannot be reverted: restore another backup instead",
				index,
			)
		case t.Large:
			return resource.Errorf(
				resource.Conflict,
				"transaction %d cannot be reverted: the previous values were too large to keep",
				index,
			)
		}
		j := &judge{r: r, undo: u, after: index, credentials: credentials}
		for _, rev := range t.Changes {
			if err := j.revert(rev); err != nil {
				return err
			}
		}
		if len(j.undecided) > 0 {
			return errUndecided(index, j.undecided)
		}
		if err := j.links(); err != nil {
			return err
		}
		if len(u.steps) == 0 && len(j.problems) == 0 && len(u.Warnings) > 0 {
			return resource.Errorf(
				resource.Conflict, "nothing to revert: %s", strings.Join(u.Warnings.Messages(), "; "),
			)
		}
		return j.err(fmt.Sprintf("transaction %d cannot be reverted", index))
	})
}

// errUndecided asks for a choice of [Credentials]. Its field lets the console offer one.
func errUndecided(index uint64, credentials []string) error {
	names := strings.Join(shortened(credentials), ", ")
	err := resource.Errorf(
		resource.Conflict,
		"nothing was reverted, because transaction %d changed or deleted %s: use --credentials restore to bring back "+
			"the old values, even revoked ones, or --credentials keep to revert only the rest", index, names,
	)
	err.Fields = []*resource.FieldError{resource.Invalid("credentials", "", "must be restored or kept: %s", names)}
	return err
}

// shortened replaces the end of a long list with a count.
func shortened(list []string) []string {
	const shown = 10
	if more := len(list) - shown; more > 0 {
		return append(list[:shown:shown], fmt.Sprintf("and %d more", more))
	}
	return list
}

// Changes are those that do it, in one transaction.
func (u *Undo) Changes(w *change.Writer) ([]change.Change, error) {
	var all []change.Change
	for _, s := range u.steps {
		c := change.Change{Key: s.was.Key, If: s.cond}
		if s.was.Data != nil {
			var err error
			if c, err = w.RestoreChange(s.was, s.cond); err != nil {
				return nil, err
			}
			if u.Reverts == 0 && s.cond.Version != 0 { // a rollback leaves a resource in its present project
				c.Object = resource.InProject(c.Object, "")
				c.Adopt = false
			}
		}
		all = append(all, c)
	}
	return all, nil
}

// judge looks for what is in the way.
type judge struct {
	r        *state.Reader
	undo     *Undo
	after    uint64 // transactions after this one are newer
	newer    map[resource.Key]*state.Transaction
	problems []string

	credentials Credentials
	undecided   []string // the credentials that need that choice
}

func (j *judge) problem(format string, args ...any) {
	j.problems = append(j.problems, fmt.Sprintf(format, args...))
}

// err is one error of all problems.
func (j *judge) err(what string) error {
	if len(j.problems) == 0 {
		return nil
	}
	return resource.Errorf(resource.Conflict, "%s: %s", what, strings.Join(shortened(j.problems), "; "))
}

// revert adds the step that undoes one revision.
func (j *judge) revert(rev state.Revision) error {
	now, _, err := j.r.Get(rev.Key)
	if err != nil {
		return err
	}
	revives := credential(rev.Key) && rev.Before.Exists()
	switch is := state.ContentOf(now.Data); {
	case is == rev.Before:
		return nil // it is undone already
	case revives && j.credentials == "":
		j.undecided = append(j.undecided, rev.Key.String())
		return nil
	case revives && j.credentials == Keep:
		state := "is left unchanged"
		if now.Data == nil {
			state = "stays deleted"
		}
		j.undo.Warnings = append(j.undo.Warnings, lint.CredentialNotReverted.At(
			rev.Key, "", "%s %s, because credentials are kept", rev.Key, state,
		))
		return nil
	case is != rev.After:
		j.problem(
			"%s has changed again, %s",
			rev.Key,
			j.blame(rev.Key, "revert that first, or roll back individual resources"),
		)
		return nil
	}
	return j.bring(rev.Key, rev.Before, now)
}

// bring adds the step that brings a resource back to a content; now is what there is.
func (j *judge) bring(key resource.Key, content state.Content, now state.Record) error {
	s := step{was: state.Record{Key: key}, cond: state.IfVersion(now.Version)}
	if content.Exists() {
		was, found, err := j.r.Content(key, content)
		if err != nil {
			return err
		}
		if !found {
			j.problem("the previous version of %s is no longer in the history", key)
			return nil
		}
		s.was = was
	}
	j.undo.steps = append(j.undo.steps, s)
	return nil
}

// links looks for resources that need what would go, and for what those need that would come back.
func (j *judge) links() error {
	after := map[resource.Key]bool{} // whether it is there
	for _, s := range j.undo.steps {
		after[s.was.Key] = s.was.Data != nil
	}
	for _, s := range j.undo.steps {
		if s.was.Data == nil {
			for user, err := range j.r.Referrers(s.was.Key) {
				if err != nil {
					return err
				}
				if _, touched := after[user]; !touched {
					j.problem(
						"%s needs %s, %s", user, s.was.Key,
						j.blame(user, "revert that first, or delete the dependent resource"),
					)
				}
			}
			continue
		}
		obj, err := s.was.Object()
		if err != nil {
			return err
		}
		for _, ref := range obj.References() {
			there, touched := after[ref.Target]
			if !touched {
				if _, there, err = j.r.Get(ref.Target); err != nil {
					return err
				}
			}
			if !there {
				j.problem(
					"%s needs %s, which was deleted, %s", s.was.Key, ref.Target,
					j.blame(ref.Target, "revert that first, or create it"),
				)
			}
		}
	}
	return nil
}

// blame says when a resource has changed last, and what to do about it.
func (j *judge) blame(key resource.Key, hint string) string {
	if j.newer == nil {
		j.newer = map[resource.Key]*state.Transaction{}
		for t, err := range j.r.History(0) {
			if err != nil || t.Index <= j.after {
				break
			}
			for _, rev := range t.Changes {
				j.newer[rev.Key] = cmp.Or(j.newer[rev.Key], t)
			}
		}
	}
	t := j.newer[key]
	if t == nil {
		return "which is not in the history"
	}
	by := ""
	if t.Author != "" {
		by = " by " + t.Author
	}
	return fmt.Sprintf("in transaction %d%s: %s", t.Index, by, hint)
}

// credential tells what somebody is let in with.
func credential(key resource.Key) bool {
	kind, ok := resource.ByName(key.Kind)
	return ok && kind.Credential
}
