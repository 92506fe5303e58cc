package revocation_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/history"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, so the collector would run almost all the time
	m.Run()
}

var runs = flag.Int("runs", 30, "how many random sequences TestRevokedStaysRevoked tries")

// What a user has revoked by hand, no file brings back. Everything else that files list, they store.
func TestRevokedStaysRevoked(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	count := mark.Sample(t, *runs/3, *runs)
	for seed := range uint64(count) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newModel(t, ca, seedtest.Rand(seed, 0))
			for range 60 {
				m.step()
			}
		})
	}
}

// model does random things to a site, and keeps its own account of what is revoked. A "thing" is a result of allowedBy.
type model struct {
	*site
	*rand.Rand
	ca      *authority
	project string
	log     []string

	revoked     map[string]bool
	everRevoked map[string]bool
	isFromFile  map[string]bool // files have allowed it last, so its revocation must outlast the history
	hasOldState bool            // a restore has brought back the revocations of a backup

	backups      [][]byte
	transactions []uint64
}

func newModel(t *testing.T, ca *authority, random *rand.Rand) *model {
	m := &model{
		site: newSite(t, keyring.NewKEK()), Rand: random, ca: ca,
		revoked: map[string]bool{}, everRevoked: map[string]bool{}, isFromFile: map[string]bool{},
	}
	m.project = pick(m, "", "shop")
	m.apply("file", resource.InProject(consumer("ada", false), m.project))
	return m
}

func pick[T any](m *model, choices ...T) T { return choices[m.IntN(len(choices))] }

func (m *model) note(format string, args ...any) { m.log = append(m.log, fmt.Sprintf(format, args...)) }

func (m *model) fail(format string, args ...any) {
	m.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(m.log, "\n"))
}

func (m *model) allowed() []string { return allowedBy(m.stored(), m.ca) }

func (m *model) step() {
	// Files may list the name of a key that was issued by hand. Accepting that must not bring back a revoked one.
	m.accepted = []string{string(lint.OverwrittenEdit)}

	pick(m,
		m.editByHand, m.editByHand, m.editByHand, m.editByHand, m.deploy, m.deploy, m.deploy, m.deploy,
		m.loadOnNode, m.importFile, m.revertKeeping, m.takeBackup, m.restoreBackup, m.changeCircumstances,
	)()

	for _, thing := range m.allowed() {
		if m.revoked[thing] {
			m.fail("%s is allowed, want it revoked", thing)
		}
	}
}

// randomResources returns one version of each resource. Files rename some.
func (m *model) randomResources() []resource.Object {
	key := apiKey(pick(m, "laptop", "laptop", "renamed"), m.IntN(3))
	users := passwordLine("ada", m.IntN(2)) + pick(m, "", passwordLine("bob", m.IntN(2)))
	return []resource.Object{
		key,
		token("ci", m.IntN(3), resource.RoleAdmin),
		secret("signing", pick(m, "one", "two", "three")),
		secret("staff", users+pick(m, "", passwordLine("eve", 0))),
		consumer("bob", m.IntN(8) == 0),
		m.ca.domain(pick(m, "api", "api", "moved"), pick(m, 0, 0, 1, 2)),
	}
}

// counterpart returns the stored resource that obj is a version of, or nil.
func (m *model) counterpart(obj resource.Object) resource.Object {
	for _, stored := range m.list(obj.Key().Kind) {
		isRenamable := obj.Key().Kind == "key" || obj.Key().Kind == "domain"
		if isRenamable || stored.Key() == obj.Key() {
			return stored
		}
	}
	return nil
}

// randomEdit returns a resource to store or a key to delete.
func (m *model) randomEdit() any {
	obj := pick(m, m.randomResources()...)
	stored := m.counterpart(obj)
	if stored == nil {
		if domain, ok := obj.(*resource.Domain); ok {
			domain.ClientCRL = "" // or the model could not tell what the list revokes
		}
		if bob, ok := obj.(*resource.Consumer); ok {
			bob.Suspended = false
		}
		return obj
	}
	obj.SetKey(stored.Key())

	switch stored := stored.(type) {
	case *resource.Consumer:
		return consumer("bob", !stored.Suspended)
	case *resource.Domain:
		return m.ca.domain(stored.Name, m.IntN(certificateCount+1))
	case *resource.APIKey:
		return pick[any](m, obj, stored.Key(), expired(stored))
	case *resource.Token:
		stored.Role = resource.RoleRead
		return pick[any](m, obj, stored.Key(), stored)
	}
	return pick[any](m, obj, obj, stored.Key())
}

func (m *model) editByHand() {
	before := m.allowed()
	m.transactions = append(m.transactions, m.apply("command", m.randomEdit()).Transaction)
	after := m.allowed()
	m.note("by hand: %q", after)
	m.enterManualChange(before, after)
}

func (m *model) enterManualChange(before, after []string) {
	for _, thing := range before {
		if !slices.Contains(after, thing) {
			m.revoked[thing] = true
			m.everRevoked[thing] = true
		}
	}
	for _, thing := range after {
		if !slices.Contains(before, thing) {
			delete(m.revoked, thing)
			delete(m.isFromFile, thing)
		}
	}
}

// randomFiles returns resources in dependency order, and the deletions of what they do not list.
func (m *model) randomFiles() (listed []resource.Object, pruned []any) {
	listed = []resource.Object{resource.InProject(consumer("ada", false), m.project)}
	for _, obj := range m.randomResources() {
		if m.IntN(6) > 0 {
			listed = append(listed, resource.InProject(obj, m.project))
		}
	}

	for _, stored := range m.stored() {
		if !slices.ContainsFunc(listed, func(obj resource.Object) bool { return obj.Key() == stored.Key() }) {
			pruned = append(pruned, stored.Key())
		}
	}
	return listed, pruned
}

func (m *model) deploy() {
	listed, targets := m.randomFiles()
	for _, obj := range listed {
		targets = append(targets, obj)
	}
	changes := changesOf(targets...)
	before := m.allowed()
	m.note("deploying %q", allowedBy(listed, m.ca))

	plan, err := m.Plan(m.from("file"), changes...)
	m.must(err)
	var changedKinds []string
	for i, effect := range plan.Effects {
		if effect.Changed {
			changedKinds = append(changedKinds, changes[i].TargetKey().Kind)
		}
	}
	if len(changedKinds) > 0 && !slices.Contains(changedKinds, "domain") { // client certificates cannot be rehearsed
		m.rehearseAndPromote(changes)
	} else {
		m.transactions = append(m.transactions, m.apply("file", targets...).Transaction)
	}

	after := m.allowed()
	m.note("deployed: %q", after)
	for _, thing := range after {
		m.isFromFile[thing] = m.isFromFile[thing] || !slices.Contains(before, thing)
	}
	for _, thing := range allowedBy(listed, m.ca) {
		if !slices.Contains(after, thing) && !m.mayBeKeptOut(thing) {
			m.fail("%s is not allowed, want it as the files list it", thing)
		}
	}
}

func (m *model) rehearseAndPromote(changes []change.Change) {
	rehearsal := &candidate.Record{Mode: candidate.Rehearsal}
	_, err := m.StartCandidate(m.from("file"), rehearsal, changes...)
	m.must(err)
	_, _, err = m.Promote(m.from("command"), rehearsal.ID)
	m.must(err)
}

// mayBeKeptOut reports whether files need not be able to allow a thing.
func (m *model) mayBeKeptOut(thing string) bool {
	// Lists are kept whole, and a restricted token that files have deleted stays away.
	subject := strings.TrimSuffix(thing, " reads")
	return m.hasOldState || strings.HasPrefix(thing, "certificate") || m.everRevoked[thing] ||
		m.everRevoked[subject+" writes"]
}

func (m *model) loadOnNode() {
	listed, _ := m.randomFiles()
	files := change.Files{}
	if m.project != "" {
		files.Projects = []string{m.project}
	}
	for _, obj := range m.underStoredNames(listed) {
		files.Listed = append(files.Listed, change.Listed{Object: obj, File: "shop.yaml"})
	}

	_, err := m.LoadFiles(m.from("file"), "node", files, pick(m, change.LoadEdits, change.LoadAndRestore))
	m.must(err)
	m.note("a node has loaded %q: %q", allowedBy(listed, m.ca), m.allowed())
	m.forgetOrigins()
}

func (m *model) importFile() {
	listed, _ := m.randomFiles()
	var targets []any
	for _, obj := range m.underStoredNames(listed) {
		targets = append(targets, obj)
	}
	m.apply("import", targets...)
	m.note("imported %q: %q", allowedBy(listed, m.ca), m.allowed())
}

// underStoredNames undoes the renaming of files that do not prune.
func (m *model) underStoredNames(listed []resource.Object) []resource.Object {
	for _, obj := range listed {
		if stored := m.counterpart(obj); stored != nil {
			obj.SetKey(stored.Key())
		}
	}
	return listed
}

func (m *model) revertKeeping() {
	if len(m.transactions) == 0 {
		return
	}
	before := m.allowed()
	index := pick(m, m.transactions[max(len(m.transactions)-3, 0):]...)
	err := m.revert(index, history.Keep)
	if code := resource.CodeOf(err); code != resource.Conflict && code != resource.NotFound {
		m.must(err)
	}
	m.note("reverted %d (%v): %q", index, err, m.allowed())

	// Whether that revokes something depends on the transaction.
	for _, thing := range before {
		m.everRevoked[thing] = m.everRevoked[thing] || !slices.Contains(m.allowed(), thing)
	}
}

func (m *model) takeBackup() {
	m.backups = append(m.backups, m.backup())
	m.note("backup %d", len(m.backups)-1)
}

func (m *model) restoreBackup() {
	if len(m.backups) == 0 {
		return
	}
	number := m.IntN(len(m.backups))
	credentials := pick(m, "", "", "", history.Restore)
	m.restore(m.backups[number], credentials)
	m.note("restored backup %d with credentials %q: %q", number, credentials, m.allowed())

	m.transactions = nil
	m.hasOldState = true
	m.forgetOrigins()
	if credentials == history.Restore {
		m.enterManualChange(nil, m.allowed())
	}
}

// forgetOrigins is for a change after which the model cannot tell which of the allowed things files have stored.
func (m *model) forgetOrigins() {
	maps.DeleteFunc(m.isFromFile, func(thing string, _ bool) bool { return !m.revoked[thing] })
}

// changeCircumstances moves the site to a new machine, or lets the history forget everything.
func (m *model) changeCircumstances() {
	if m.IntN(2) == 0 {
		m.site = m.onNewMachine(m.kek)
		m.transactions = nil
		m.forgetOrigins()
		m.note("moved to a new machine")
		return
	}

	m.forget()
	m.note("the history has forgotten everything")
	maps.DeleteFunc(m.revoked, func(thing string, _ bool) bool {
		return !m.isFromFile[thing] && !strings.HasPrefix(thing, "certificate")
	})
	// Files without a project cannot be told from a person afterwards.
	m.everRevoked["consumer bob"] = m.everRevoked["consumer bob"] || m.project == ""
}
