package cli_test

import (
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
)

const partnerKey = `
keys: [{name: partner, consumer: partner, value: a-key-that-is-long-enough-8Zq3, literal: true}]
`

func TestPruneWithoutProjectDeletesOnlyWhatCameFromFiles(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, "consumers: [{name: partner}, {name: trial}]"+partnerKey, "", 0)
	sh.mustRun(t, "consumer create ada", "key create ada consumer=ada", "key create trial consumer=trial")

	sh.applyText(t, "consumers: [{name: partner}]"+partnerKey, "--prune", 0,
		"nothing to change", "not pruned", "consumer default/trial is no longer listed, but keeps its access")

	// The last key leaves the files together with its list.
	sh.applyText(t, "consumers: [{name: partner}]", "--prune", 1, "key default/partner", "add keys: []")
	sh.applyText(t, "consumers: [{name: partner}]\nkeys: []", "--prune", 0, "- key default/partner", "1 to delete")
	sh.mustRun(t, "key get ada", "key get trial")
}

func TestPruneWithOneFileForEachKind(t *testing.T) {
	files := []string{
		`services: [{name: app, urls: ["http://app.test"]}]`,
		"routes: [{name: app, paths: [/], service: app}]",
		"domains: [{name: shop, patterns: [shop.test], tls: off}]",
		"consumers: [{name: partner}]",
		partnerKey,
	}
	sh := newShell(t, nil)
	for _, file := range files {
		sh.applyText(t, file, "--prune", 0, "1 to create, 0 to change, 0 to delete")
	}
	for _, file := range files {
		sh.applyText(t, file, "--prune --ignore still-in-effect", 0, "nothing to change")
	}
}

func TestPruneDeletesCollectionWithItsDocuments(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, "collections: [{name: c}]\ndocuments: [{collection: c, id: a, data: 1}]", "", 0)
	sh.applyText(t, "routes: []", "--prune -n default", 0, "nothing to change")
	sh.applyText(t, "collections: []", "--prune -n default", 0, "- document default/c/a", "2 to delete")
}

// forgetHistory lets the history expire.
func (sh *shell) forgetHistory(t *testing.T) {
	t.Helper()
	sh.store.(*changetest.Store).PassTime(100 * 24 * time.Hour)
	sh.mustRun(t, "namespace create later")
}

func TestPruneFailsForWhatIsOlderThanHistory(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, "consumers: [{name: partner}]"+partnerKey, "", 0)
	sh.forgetHistory(t)
	sh.mustRun(t, "key create recent consumer=partner")
	sh.applyText(t, "consumers: [{name: partner}]"+partnerKey, "--prune", 0, "nothing to change")

	const files = "consumers: [{name: partner}]\nkeys: []"
	sh.applyText(t, files, "--prune", 1, "has stored key default/partner;", "--accept still-in-effect")
	sh.applyText(t, files, "--prune --ignore still-in-effect:key/default/partner", 0, "nothing to change")

	sh.mustRun(t, "key delete partner")
	sh.applyText(t, files, "--prune", 0, "nothing to change")
}

func TestPruneDeletesDocumentThatIsOlderThanHistory(t *testing.T) {
	sh := newShell(t, nil)
	const files = "collections: [{name: admins}]\ndocuments:\n- {collection: admins, id: ada, data: true}\n"
	sh.applyText(t, files+"- {collection: admins, id: bob, data: true}", "", 0)
	sh.forgetHistory(t)
	sh.applyText(t, files, "--prune", 0, "- document default/admins/bob", "1 to delete")
}

func TestPruneRefusesMovedResources(t *testing.T) {
	const moved = "consumers: [{name: ada}]"
	dir := t.TempDir()
	files := fstest.MapFS{"a.yaml": {Data: []byte("project: shop")}, "more/b.yaml": {Data: []byte(moved)}}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	sh := newShell(t, nil)
	prune := "apply --prune -f " + dir

	sh.applyText(t, "project: shop\nconsumers: [{name: unrelated}]", "", 0)
	sh.expectOutput(t, prune, 0, "- consumer default/unrelated")

	sh.applyText(t, "project: shop\n"+moved, "", 0)
	sh.expectOutput(t, prune, 1, "would delete consumer default/ada", "b.yaml")
	sh.expectOutput(t, prune+" -f "+dir+"/more", 0, "nothing to change")
	sh.expectOutput(t, prune+" --ignore skipped-file", 0, "- consumer default/ada")
}

func TestFilesReplaceNoIssuedKey(t *testing.T) {
	sh := newShell(t, nil)
	sh.mustRun(t, "consumer create partner", "key create partner consumer=partner")

	const files = "project: shop" + partnerKey
	sh.applyText(t, files, "", 1, "key default/partner", "--accept overwritten-edit:key/default/partner")
	sh.applyText(t, files, "--ignore overwritten-edit:key/default/partner", 0, "~ key default/partner")
}
