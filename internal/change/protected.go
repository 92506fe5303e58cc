package change

import (
	"context"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// conflict says how an entry of resource files relates to protected data that it would overwrite. That is a document
// which a module or the plain API has written, or a key that was issued to a customer.
type conflict int

const (
	noConflict     conflict = iota
	unchangedEntry          // the files have stored this entry before, and so ask for nothing
	editedEntry             // the files ask for new content
	unknownEntry            // the document has no baseline to tell which of the two it is
)

// findConflicts returns the conflicts of changes that come from files.
func findConflicts(db *state.DB, changes []Change) (map[resource.Key]conflict, error) {
	conflicts := map[resource.Key]conflict{}
	var differing []resource.Key
	for _, c := range changes {
		listed, isDocument := c.Object.(*resource.Document)
		if !isDocument || c.Increment != nil || listed.Validate() != nil { // errors are reported later
			continue
		}
		stored, _, err := state.Load[*resource.Document](db, listed.Key())
		if err != nil {
			return nil, err
		}
		entry := listed.Digest()
		if stored == nil || stored.Digest() == entry {
			continue
		}

		differing = append(differing, listed.Key())
		switch stored.Baseline.Entry {
		case entry:
			conflicts[listed.Key()] = unchangedEntry
		case "":
			conflicts[listed.Key()] = unknownEntry
		default:
			conflicts[listed.Key()] = editedEntry
		}
	}

	written, err := findWrittenDocuments(db, differing)
	if err != nil {
		return nil, err
	}
	for _, key := range differing {
		if !written[key] {
			delete(conflicts, key)
		}
	}

	issued, err := findIssuedKeys(db, changes)
	for _, key := range issued {
		conflicts[key] = editedEntry
	}
	return conflicts, err
}

type conflictsSkippedKey struct{}

// WithConflictsSkipped returns a context in which an entry that would overwrite protected data is skipped with a
// warning, instead of failing the change. It is for files that a server loads itself.
func WithConflictsSkipped(ctx context.Context) context.Context {
	return context.WithValue(ctx, conflictsSkippedKey{}, true)
}

// protectedData is how the changes of an attempt differ from those of its caller, so that files overwrite no protected
// data.
type protectedData struct {
	requested []Change                  // the changes before any were left out
	leftOut   map[resource.Key]conflict // the resources that stay as they are
	versions  map[resource.Key]uint64   // of the documents that the files store, as they were checked
	warnings  lint.Findings
}

// protectData removes from a.changes the entries of files that must leave protected data alone. It fails if an edited
// entry would overwrite such data, unless the user has accepted that.
func (a *attempt) protectData(ctx context.Context) error {
	if !state.OriginOf(ctx).IsFromResourceFiles() {
		return nil
	}

	// The changes of a candidate were checked at its start, and depend on the versions of that time.
	entries := slices.DeleteFunc(slices.Clone(a.changes), func(c Change) bool { return c.isRestored })
	p := &a.protected
	if err := p.readVersions(a.db, entries); err != nil {
		return err
	}
	conflicts, err := findConflicts(a.db, entries)
	if err != nil {
		return err
	}

	p.requested = a.changes
	p.leftOut = map[resource.Key]conflict{}
	var refused []string
	for _, c := range entries {
		key := c.TargetKey()
		if conflicts[key] != noConflict && !p.resolve(ctx, key, conflicts[key], a.isPlan) {
			refused = append(refused, key.String())
		}
	}
	if len(refused) > 0 {
		return overwriteError(refused)
	}

	isLeftOut := func(c Change) bool { return p.leftOut[c.TargetKey()] != noConflict }
	a.changes = slices.DeleteFunc(slices.Clone(a.changes), isLeftOut)
	return nil
}

// readVersions notes the versions of the documents that entries store.
func (p *protectedData) readVersions(db *state.DB, entries []Change) error {
	p.versions = map[resource.Key]uint64{}
	for _, c := range entries {
		if doc, isDocument := c.Object.(*resource.Document); isDocument && c.Increment == nil {
			rec, _, err := db.Get(doc.Key())
			if err != nil {
				return err
			}
			p.versions[doc.Key()] = rec.Version
		}
	}
	return nil
}

// resolve decides whether an entry is left out or overwrites the data. It returns false if the change must fail.
func (p *protectedData) resolve(ctx context.Context, key resource.Key, kind conflict, isPlan bool) bool {
	overwrite := lint.OverwrittenEdit.At(key, "", "%s: the files overwrite it, although %s", key, protectionReason(key))
	options := strictOptions(ctx)
	if kind == unknownEntry {
		// A pipeline that always ignores the warning has not asked to reset this document.
		isForAll := func(entry string) bool { return !strings.Contains(entry, ":") }
		options.Ignore = slices.DeleteFunc(slices.Clone(options.Ignore), isForAll)
	}

	switch {
	case kind != unchangedEntry && options.Accepts(overwrite):
		// The user has asked for it.
	case kind != editedEntry:
		p.leftOut[key] = kind
	case ctx.Value(conflictsSkippedKey{}) != nil:
		p.leftOut[key] = kind
		p.warnings = append(p.warnings, skippedEntryWarning(key))
	case isPlan && IsUnattended(ctx):
		// The command deploy stops at this warning, and prints how to accept it.
		p.warnings = append(p.warnings, overwrite)
	default:
		return false
	}
	return true
}

func protectionReason(key resource.Key) string {
	if key.Kind == "key" {
		return "it was issued with a command or through the API"
	}
	return "a module or the API has written it"
}

func skippedEntryWarning(key resource.Key) lint.Finding {
	return lint.FileEditSkipped.At(key, "",
		"%s is kept as it is, because %s; to store the entry of the files, delete it first", key, protectionReason(key),
	)
}

func overwriteError(names []string) error {
	return resource.Errorf(resource.Conflict,
		"the files would overwrite what a module or the API has written, or a key that was issued to a customer: %s; "+
			"restore or remove the entry, or overwrite the data with --accept %s:%s",
		joinFirstNames(names), lint.OverwrittenEdit, strings.Replace(names[0], " ", "/", 1),
	)
}

// pinProtectedData makes the commit fail if a program has written a document since the attempt has checked it. The next
// attempt then sees that. What is left out only has to exist, so that a busy counter delays no deployment.
func (a *attempt) pinProtectedData() {
	for i, op := range a.ops {
		if version, isChecked := a.protected.versions[op.Key]; isChecked && op.If.Mode == state.Any {
			a.ops[i].If = state.IfVersion(version)
			a.addedPrecondition = true
		}
	}
	for key := range a.protected.leftOut {
		a.extraOps = append(a.extraOps, state.Require(key, state.Condition{Mode: state.Present}))
		a.addedPrecondition = true
	}
}

// withProtected returns an item for each of the requested changes, given one for each that was not left out. The others
// get the zero value, which says that nothing has changed.
func withProtected[T any](p *protectedData, items []T) []T {
	if len(p.leftOut) == 0 {
		return items
	}

	all := make([]T, len(p.requested))
	for i, c := range p.requested {
		if p.leftOut[c.TargetKey()] == noConflict {
			all[i] = items[0]
			items = items[1:]
		}
	}
	return all
}

// completePlan returns the effects of the requested changes, given those of the attempt's. An entry that may be an edit
// gets a note, because it is not applied.
func (p *protectedData) completePlan(effects []Planned) []Planned {
	effects = withProtected(p, effects)

	var indexes []int
	var names []string
	for i, c := range p.requested {
		if p.leftOut[c.TargetKey()] == unknownEntry {
			indexes = append(indexes, i)
			names = append(names, c.TargetKey().String())
		}
	}

	note := "kept, because a module or the API may have written it: " + joinFirstNames(names) +
		"; remove the entry from the files, or delete the document to store the entry"
	for _, i := range indexes {
		effects[i].Notes = []string{note}
	}
	return effects
}
