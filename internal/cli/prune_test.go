package cli_test

import (
	"os"
	"testing"
	"testing/fstest"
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
	sh.applyText(t, "consumers: [{name: partner}]", "--prune", 0, "- key default/partner", "1 to delete")
	sh.mustRun(t, "key get ada", "key get trial")
}

func TestPruneKeepsWhatOtherFilesProvide(t *testing.T) {
	sh := newShell(t, nil)
	sh.applyText(t, `
secrets: [{name: users, data: "ada:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", literal: true}]
services: [{name: app, urls: ["http://app.test"], use: [{basic-auth: {secret: users}}]}]`, "", 0)

	sh.applyText(t, "routes: [{name: app, paths: [/], service: app}]", "--prune", 0, "0 to delete")

	const module = `modules: [{name: m, payload: "ZXhwb3J0IGZ1bmN0aW9uIHJlcXVlc3RNb2RpZmllcigpe30="}]`
	sh.applyText(t, module, "--prune", 0, "2 to delete", "a module may read it")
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
	sh.applyText(t, files, "", 1, "key default/partner", "--ignore overwritten-edit:key/default/partner")
	sh.applyText(t, files, "--ignore overwritten-edit:key/default/partner", 0, "~ key default/partner")
}
