package history

import (
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Undo is a plan to return resources to earlier versions.
type Undo struct {
	// Reverts is the index of the transaction that it undoes. It is 0 for a rollback, which returns chosen resources to
	// earlier versions.
	Reverts uint64
	// Warnings name the resources that are not reverted.
	Warnings lint.Findings

	steps []undoStep
}

// undoStep returns one resource to an earlier version.
type undoStep struct {
	target state.Record // the version to restore, without data if the resource did not exist
	cond   state.Condition
}

// Credentials says what a revert does with the secrets, keys and tokens that a transaction has changed or deleted,
// and with the suspensions and revocation lists that it has added.
// Neither choice is a safe default: an old value may have leaked, and a new one may not be meant for the old upstream.
type Credentials string

// The values of [Credentials]. Without one, such a transaction is not reverted.
const (
	Restore Credentials = "restore"
	Keep    Credentials = "keep"
)

// Check returns an error unless c is one of those values, or empty.
func (c Credentials) Check() error {
	if c != "" && c != Restore && c != Keep {
		return resource.Errorf(resource.BadRequest, "credentials must be restore or keep, not %q", c)
	}
	return nil
}

// Revert plans the undoing of a whole transaction. It fails if one of the resources has changed since, if a later
// resource needs one that the revert would delete, or if a restored resource needs one that is gone. But a collection
// that the transaction created stays if it has gained documents. So do those documents, and its namespace.
func Revert(db *state.DB, index uint64, credentials Credentials) (*Undo, error) {
	if err := credentials.Check(); err != nil {
		return nil, err
	}

	p := &planner{credentials: credentials, undo: &Undo{Reverts: index}, afterIndex: index}
	err := db.View(func(r *state.Reader) error {
		p.r = r
		return p.planRevert(index)
	})
	return p.undo, err
}

// planRevert adds to p.undo the steps that undo a transaction. Its error lists all that prevents them.
func (p *planner) planRevert(index uint64) error {
	tx, err := revertibleTransaction(p.r, index)
	if err != nil {
		return err
	}

	p.createdCollections = collectionsCreatedBy(tx)
	for _, rev := range tx.Changes {
		if err := p.planRevertOf(rev); err != nil {
			return err
		}
	}
	if len(p.undecidedCredentials) > 0 {
		return errUndecided(index, p.undecidedCredentials)
	}

	if err := p.spareUsedCollections(); err != nil {
		return err
	}
	if err := p.addDanglingReferenceProblems(); err != nil {
		return err
	}

	// All that is left to revert are credentials or collections, and those are to be kept.
	if len(p.undo.steps) == 0 && len(p.problems) == 0 && len(p.undo.Warnings) > 0 {
		return resource.Errorf(
			resource.Conflict, "nothing to revert: %s", strings.Join(p.undo.Warnings.Messages(), "; "),
		)
	}

	return p.combinedError(fmt.Sprintf("transaction %d cannot be reverted", index))
}

// revertibleTransaction reads a transaction from the history. It fails unless the transaction has changed resources,
// and the history has kept their previous values.
func revertibleTransaction(r *state.Reader, index uint64) (*state.Transaction, error) {
	tx, err := r.Transaction(index)
	switch {
	case err != nil:
		return nil, err
	case tx == nil:
		return nil, resource.Errorf(resource.NotFound, "the history has no transaction %d", index)
	case len(tx.Changes) == 0 && tx.Canary.ID != "":
		return nil, resource.Errorf(
			resource.Conflict, "transaction %d records that a canary was %s, and changed no resource", index,
			tx.Canary.Action,
		)
	case len(tx.Changes) == 0:
		return nil, resource.Errorf(
			resource.Conflict,
			"transaction %d restored a backup and cannot be reverted: restore another backup instead",
			index,
		)
	case tx.OmitsOldData:
		return nil, resource.Errorf(
			resource.Conflict,
			"transaction %d cannot be reverted: the previous values were too large to keep",
			index,
		)
	}
	return tx, nil
}

// errUndecided returns the error that asks for a choice of [Credentials]. Its field error lets the console offer the
// choice.
func errUndecided(index uint64, credentials []string) error {
	names := strings.Join(shortenList(credentials), ", ")
	err := resource.Errorf(
		resource.Conflict,
		"nothing was reverted, because transaction %d changed or deleted %s: use --credentials restore to bring back "+
			"the old values, even revoked ones, or --credentials keep to revert only the rest", index, names,
	)
	err.Fields = []*resource.FieldError{resource.Invalid("credentials", "", "must be restored or kept: %s", names)}
	return err
}

// shortenList replaces the end of a long list with a count.
func shortenList(list []string) []string {
	const shown = 10
	if more := len(list) - shown; more > 0 {
		return append(list[:shown:shown], fmt.Sprintf("and %d more", more))
	}
	return list
}

// Changes returns the changes that carry out the undo. They must be applied in one transaction.
func (u *Undo) Changes(w *change.Writer) ([]change.Change, error) {
	var changes []change.Change
	for _, step := range u.steps {
		if step.target.Data == nil { // a deletion
			changes = append(changes, change.Change{Key: step.target.Key, If: step.cond})
			continue
		}

		c, err := w.ChangeToRestore(step.target, step.cond)
		if err != nil {
			return nil, err
		}
		// Unlike a revert, a rollback leaves an existing resource in its present project. A change that names no
		// project and does not adopt the resource has that effect.
		isRollback := u.Reverts == 0
		existsNow := step.cond.Version != 0
		if isRollback && existsNow {
			c.Object = resource.InProject(c.Object, "")
			c.Adopt = false
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// planner builds the steps of an [Undo], and collects the problems that prevent it.
type planner struct {
	r          *state.Reader
	undo       *Undo
	afterIndex uint64                              // only transactions after this one count as later changes
	lastChange map[resource.Key]*state.Transaction // a cache for [planner.lastChangeOf]
	problems   []string

	credentials          Credentials
	undecidedCredentials []string // the credentials for which a choice is missing

	createdCollections []resource.Key // by the reverted transaction
}

func (p *planner) addProblem(format string, args ...any) {
	p.problems = append(p.problems, fmt.Sprintf(format, args...))
}

// combinedError combines all problems into one error that starts with summary. It returns nil if there are none.
func (p *planner) combinedError(summary string) error {
	if len(p.problems) == 0 {
		return nil
	}
	return resource.Errorf(resource.Conflict, "%s: %s", summary, strings.Join(shortenList(p.problems), "; "))
}

// planRevertOf adds the step that undoes one revision, which is the change of one resource in a transaction. If that is
// not possible or not wanted, it records a problem, a warning or a missing choice instead.
func (p *planner) planRevertOf(rev state.Revision) error {
	current, _, err := p.r.Get(rev.Key)
	if err != nil {
		return err
	}

	revivesCredential := isCredential(rev.Key) && rev.Before.Exists()
	// A state.Content is a hash that identifies the data of one version.
	switch currentContent := state.ContentOf(current.Data); {
	case currentContent == rev.Before:
		return nil // it is undone already
	case revivesCredential && p.credentials == "":
		p.undecidedCredentials = append(p.undecidedCredentials, rev.Key.String())
		return nil
	case revivesCredential && p.credentials == Keep:
		outcome := "is left unchanged"
		if current.Data == nil {
			outcome = "stays deleted"
		}
		p.undo.Warnings = append(p.undo.Warnings, lint.CredentialNotReverted.At(
			rev.Key, "", "%s %s, because credentials are kept", rev.Key, outcome,
		))
		return nil
	case currentContent != rev.After && p.isInCreatedCollection(rev.Key):
		return nil // like a new document, it stays with its collection; see [planner.spareUsedCollections]
	case currentContent != rev.After:
		p.addProblem(
			"%s has changed again, %s",
			rev.Key,
			p.describeLastChange(rev.Key, "revert that first, or roll back individual resources"),
		)
		return nil
	}

	if err := p.addStep(rev.Key, rev.Before, current); err != nil {
		return err
	}
	return p.keepRevocationOf(current)
}

// addStep adds the step that returns a resource to an earlier content. current is its stored record.
func (p *planner) addStep(key resource.Key, content state.Content, current state.Record) error {
	step := undoStep{target: state.Record{Key: key}, cond: state.IfVersion(current.Version)}
	if content.Exists() {
		earlier, found, err := p.r.Content(key, content)
		if err != nil {
			return err
		}
		if !found {
			p.addProblem("the previous version of %s is no longer in the history", key)
			return nil
		}
		step.target = earlier
	}
	p.undo.steps = append(p.undo.steps, step)
	return nil
}

// addDanglingReferenceProblems adds a problem for each reference that the steps would leave dangling: one to a resource
// that they delete, or one from a resource that they restore.
func (p *planner) addDanglingReferenceProblems() error {
	existsAfter := map[resource.Key]bool{} // for the resources that the steps touch
	for _, step := range p.undo.steps {
		existsAfter[step.target.Key] = step.target.Data != nil
	}

	for _, step := range p.undo.steps {
		var err error
		if step.target.Data == nil {
			err = p.addProblemsOfDeleting(step.target.Key, existsAfter)
		} else {
			err = p.addProblemsOfRestoring(step.target, existsAfter)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addProblemsOfDeleting adds a problem for each resource that refers to key, and that no step touches. existsAfter has
// the resources that the steps touch.
func (p *planner) addProblemsOfDeleting(key resource.Key, existsAfter map[resource.Key]bool) error {
	for referrer, err := range p.r.Referrers(key) {
		if err != nil {
			return err
		}
		if _, touched := existsAfter[referrer]; !touched {
			p.addProblem(
				"%s needs %s, %s", referrer, key,
				p.describeLastChange(referrer, "revert that first, or delete the dependent resource"),
			)
		}
	}
	return nil
}

// addProblemsOfRestoring adds a problem for each resource that restored refers to, and that will not exist after the
// steps. existsAfter has the resources that the steps touch.
func (p *planner) addProblemsOfRestoring(restored state.Record, existsAfter map[resource.Key]bool) error {
	obj, err := restored.Object()
	if err != nil {
		return err
	}

	for _, ref := range obj.References() {
		exists, touched := existsAfter[ref.Target]
		if !touched {
			if _, exists, err = p.r.Get(ref.Target); err != nil {
				return err
			}
		}
		if !exists {
			p.addProblem(
				"%s needs %s, which was deleted, %s", restored.Key, ref.Target,
				p.describeLastChange(ref.Target, "revert that first, or create it"),
			)
		}
	}
	return nil
}

// describeLastChange returns the end of a message: the transaction that changed a resource last, followed by hint.
func (p *planner) describeLastChange(key resource.Key, hint string) string {
	tx := p.lastChangeOf(key)
	if tx == nil {
		return "which is not in the history"
	}

	by := ""
	if tx.Author != "" {
		by = " by " + tx.Author
	}
	return fmt.Sprintf("in transaction %d%s: %s", tx.Index, by, hint)
}

// lastChangeOf returns the transaction after p.afterIndex that changed a resource last, or nil.
func (p *planner) lastChangeOf(key resource.Key) *state.Transaction {
	if p.lastChange == nil {
		p.lastChange = p.readLastChanges()
	}
	return p.lastChange[key]
}

// readLastChanges returns, for each resource that has changed after p.afterIndex, the transaction that changed it last.
// If the history cannot be read to that point, the result is incomplete.
func (p *planner) readLastChanges() map[resource.Key]*state.Transaction {
	last := map[resource.Key]*state.Transaction{}
	for tx, err := range p.r.History(0) { // all transactions, newest first
		if err != nil || tx.Index <= p.afterIndex {
			break
		}
		for _, rev := range tx.Changes {
			if last[rev.Key] == nil {
				last[rev.Key] = tx
			}
		}
	}
	return last
}

// isCredential reports whether a resource is a secret, an API key or a token.
func isCredential(key resource.Key) bool {
	kind, ok := resource.KindByName(key.Kind)
	return ok && kind.IsCredential
}
