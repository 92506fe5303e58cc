package manifest_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func readProject(t *testing.T, namespace string, texts ...string) (manifest.Files, error) {
	t.Helper()
	dir := t.TempDir()
	for i, text := range texts {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".yaml")), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env := func(string) (string, bool) { return "a-value-that-is-long-enough", true }
	return manifest.Reader{LookupEnv: env, Namespace: namespace}.Read([]string{dir})
}

func TestProjectDeclaration(t *testing.T) {
	for _, c := range []struct{ namespace, text, project, problem string }{
		{text: "project: shop", project: "shop"},
		{text: "project: shop", namespace: "prod", project: "prod/shop"},
		{text: "project: prod/shop", project: "prod/shop"},
		{text: "project: default/shop", namespace: "prod", project: "shop"},
		{text: "project: of-another-tool\nregion: west"},
		{text: "project: a\n---\nproject: b", problem: "1.yaml:3: project b differs from project a"},
		{text: "project:\nroutes: []", problem: "project must be a name"},
		{text: `project: a"b`, problem: "may only have ASCII letters"},
		{text: "consumers: [{name: b, project: shop}]", problem: "top level"},
	} {
		files, err := readProject(t, c.namespace, "consumers: [{name: a}]", c.text)
		if c.problem != "" || err != nil {
			if c.problem == "" || !strings.Contains(fmt.Sprint(err), c.problem) {
				t.Errorf("%q: error %v, want %q", c.text, err, c.problem)
			}
		} else if got := files.Resources[0].Metadata().Project; got != c.project || files.Project != c.project {
			t.Errorf("%q: projects %q and %q, want %q", c.text, got, files.Project, c.project)
		}
	}
}

func TestProjectCredentials(t *testing.T) {
	for _, entry := range []string{
		"secrets: [{name: a, data: %s}]",
		"keys: [{name: a, consumer: a, value: %s}]",
		"tokens: [{name: a, role: read, value: %s}]",
	} {
		for value, valid := range map[string]bool{
			`"{env.KEY}"`: true, `"$hiddenApiKeyForProd", literal: true`: true,
			`"$hiddenApiKeyForProd"`: false, `"op://hidden/{env.STAGE}/key"`: false, `12345678901234567`: false,
		} {
			text := fmt.Sprintf(entry, value)
			if _, err := readProject(t, "", text); err != nil {
				t.Errorf("%s without a project: %v", text, err)
			}
			_, err := readProject(t, "", text, "project: shop")
			if (err == nil) != valid {
				t.Errorf("reading %s in a project = %v, want success: %t", text, err, valid)
			}
			if strings.Contains(fmt.Sprint(err), "hidden") {
				t.Errorf("reading %s in a project = %v, want the credential left out of the error", text, err)
			}
		}
	}
}

func TestWriteProject(t *testing.T) {
	for _, objs := range [][]resource.Object{nil, {&resource.Consumer{Name: "a", Namespace: "default"}}} {
		for _, w := range []manifest.Writer{{Project: "null"}, {Project: "prod/shop", JSON: true}} {
			var text bytes.Buffer
			if err := w.Write(&text, objs); err != nil {
				t.Fatal(err)
			}
			files, err := readProject(t, "", text.String())
			if err != nil {
				t.Errorf("the written file %q cannot be read: %v", &text, err)
				continue
			}

			if files.Project != w.Project {
				t.Errorf("%q was read as the project %q, want %q", &text, files.Project, w.Project)
			}
			if len(files.Resources) != len(objs) {
				t.Errorf("%q was read as %d resources, want %d", &text, len(files.Resources), len(objs))
			}
		}
	}
}
