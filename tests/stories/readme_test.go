package stories

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// What README shows is what happens: the example configuration runs as it is, on other ports, and
// answers what README says.
func TestReadme(t *testing.T) {
	readme := read(t, "../../README.md")
	g := harness.New(t, "")
	upstream := ports.Free(t)
	text := strings.NewReplacer(
		"localhost:2019", host(g.Admin), "http://:8080", g.Site, "localhost:8081", upstream,
	).Replace(read(t, "../../Caddyfile.example"))

	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "examples"), os.DirFS("../../examples")); err != nil {
		t.Fatal(err)
	}
	resources := filepath.Join(dir, "examples/hello/resources.yaml")
	write(t, resources, strings.ReplaceAll(read(t, resources), "localhost:8081", upstream))

	g.Caddyfile = filepath.Join(dir, "Caddyfile")
	write(t, g.Caddyfile, text)
	if err := g.Start(); err != nil {
		t.Fatal(err)
	}

	answer := get(t, g.Site+"/hello?user=ada")
	if !strings.Contains(readme, answer.Body) {
		t.Errorf("README does not show the answer %s", answer.Body)
	}

	for line := range strings.Lines(read(t, "../../examples/hello/hello.ts")) {
		if !strings.HasPrefix(line, "//") && !strings.Contains(readme, line) {
			t.Errorf("the module in README lacks the line %q of the example", line)
		}
	}

	// The second example needs an identity provider, so it is checked but not run.
	_, section, _ := strings.Cut(readme, "\n## Combine it with policies\n")
	write(t, filepath.Join(dir, "chat.ts"), between(t, section, "```ts\n", "```"))
	write(t, filepath.Join(dir, "chat.yaml"), between(t, section, "```yaml\n", "```"))
	g.Setenv("CLIENT_SECRET", "made-up-secret-for-the-tests-0123456789")
	if out, err := shell(t, g, "caddy dgate check -f chat.yaml"); err != nil {
		t.Errorf("the resource file in README fails check --strict: %v\n%s", err, out)
	}
}

// TestTutorial runs these commands.
func TestTutorialContinuesTheProjectOfTheReadme(t *testing.T) {
	readme, tutorial := read(t, "../../README.md"), read(t, tutorialPage)
	for _, command := range []string{"caddy dgate init ~/shop", "cd ~/shop", "caddy dgate dev", "caddy dgate test"} {
		if !strings.Contains(readme, "\n"+command) {
			t.Errorf("README lacks the command %q", command)
		}
		if !strings.Contains(tutorial, "\n$ "+command+"\n") {
			t.Errorf("the tutorial lacks the command %q", command)
		}
	}
}

func get(t *testing.T, url string) *harness.Answer {
	t.Helper()
	answer, err := harness.Do(t.Context(), harness.Request{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func host(raw string) string {
	u, _ := url.Parse(raw)
	return u.Host
}

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func between(t *testing.T, text, from, to string) string {
	t.Helper()
	_, rest, ok := strings.Cut(text, from)
	found, _, end := strings.Cut(rest, to)
	if !ok || !end {
		t.Fatalf("README has nothing between %q and %q", from, to)
	}
	return found
}
