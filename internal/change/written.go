package change

import (
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// findWrittenDocuments returns those of the stored documents among keys that a module or the plain API has written
// since files last stored them. A document counts as written unless something shows that it is not.
func findWrittenDocuments(db *state.DB, keys []resource.Key) (map[resource.Key]bool, error) {
	written := map[resource.Key]bool{}
	undecided := map[resource.Key]state.Content{}
	for _, key := range keys {
		if key.Kind != "document" {
			continue
		}
		doc, rec, err := state.Load[*resource.Document](db, key)
		if err != nil {
			return nil, err
		}
		if doc == nil {
			continue
		}

		if doc.Baseline.Entry != "" {
			written[key] = doc.Digest() != doc.Baseline.Content
			continue
		}

		// It has no baseline, because an earlier release has stored it, or because it does not come from files.
		wasListed, isAsListed, err := compareWithListing(db, doc)
		switch {
		case err != nil:
			return nil, err
		case wasListed:
			written[key] = !isAsListed
		case doc.Project == "" || !rec.UpdatedAt.Equal(rec.CreatedAt): // otherwise it is as its project has created it
			written[key] = true
			undecided[key] = state.ContentOf(rec.Data)
		}
	}
	if len(undecided) == 0 {
		return written, nil
	}

	return written, db.View(func(r *state.Reader) error { return clearByHistory(r, undecided, written) })
}

// compareWithListing reports whether the files of a node have ever listed a stored resource, and whether they had its
// present content.
func compareWithListing(db *state.DB, stored resource.Object) (wasListed, isAsListed bool, _ error) {
	var list listing
	if _, err := readJSON(db, listingKey(stored.Key()), &list); err != nil || len(list.Revisions) == 0 {
		return false, false, err
	}

	digest, _, err := revisionDigests(stored)
	return true, slices.ContainsFunc(list.Revisions, func(r revision) bool { return r.Digest == digest }), err
}

// clearByHistory deletes from written each document whose changes the history shows without a gap, back to a deployment
// or to its creation. The history lacks the writes of programs, so a gap is such a write. expected has the current
// content of the documents to check, and is used up.
func clearByHistory(r *state.Reader, expected map[resource.Key]state.Content, written map[resource.Key]bool) error {
	for tx, err := range r.History(0) { // 0 starts at the latest transaction
		if err != nil || len(expected) == 0 {
			return err
		}

		for _, revision := range tx.Changes {
			content, isUndecided := expected[revision.Key]
			if !isUndecided {
				continue
			}
			deployed, err := r.IsDeployment(tx)
			if err != nil {
				return err
			}

			delete(expected, revision.Key)
			switch {
			case revision.After != content, !deployed && isProgram(tx.Origin):
				// It stays written.
			case deployed, !revision.Before.Exists():
				delete(written, revision.Key)
			default:
				expected[revision.Key] = revision.Before
			}
		}
	}
	return nil
}

// findIssuedKeys returns the stored API keys that changes would give another value, and that were issued with a command
// or through the API, under a name that no files have used.
func findIssuedKeys(db *state.DB, changes []Change) ([]resource.Key, error) {
	// If the history has forgotten a key, only another consumer shows that it is not the one of the files.
	isIssued := map[resource.Key]bool{}
	for _, c := range changes {
		listed, isKey := c.Object.(*resource.APIKey)
		if !isKey || listed.Validate() != nil { // also hashes the value. Errors are reported later.
			continue
		}
		stored, _, err := state.Load[*resource.APIKey](db, listed.Key())
		if err != nil {
			return nil, err
		}
		if stored == nil || stored.Project != "" || stored.Hash == listed.Hash {
			continue
		}

		_, isAsListed, err := compareWithListing(db, stored)
		if err != nil {
			return nil, err
		}
		if !isAsListed {
			isIssued[listed.Key()] = stored.Consumer != listed.Consumer
		}
	}

	err := db.View(func(r *state.Reader) error { return correctIssuedByHistory(r, isIssued) })
	maps.DeleteFunc(isIssued, func(_ resource.Key, issued bool) bool { return !issued })
	return slices.Collect(maps.Keys(isIssued)), err
}

// correctIssuedByHistory deletes from isIssued the keys that files have written, and marks the others whose creation
// the history shows.
func correctIssuedByHistory(r *state.Reader, isIssued map[resource.Key]bool) error {
	for tx, err := range r.History(0) { // 0 starts at the latest transaction
		if err != nil || len(isIssued) == 0 {
			return err
		}

		for _, revision := range tx.Changes {
			if _, isChecked := isIssued[revision.Key]; !isChecked {
				continue
			}
			switch deployed, err := r.IsDeployment(tx); {
			case err != nil:
				return err
			case deployed || tx.IsFromAnyFile():
				delete(isIssued, revision.Key)
			case !revision.Before.Exists():
				isIssued[revision.Key] = true
			}
		}
	}
	return nil
}
