package stories

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// manualPages returns the text of each page of docs, by path.
func manualPages(t *testing.T) map[string]string {
	pages := map[string]string{}
	for _, page := range markdownFiles(t) {
		if strings.HasPrefix(page, "../../docs/") {
			pages[page] = read(t, page)
		}
	}
	if len(pages) == 0 {
		t.Fatal("the manual has no pages")
	}
	return pages
}

func TestManualShowsNoScaffolding(t *testing.T) {
	scaffolding := regexp.MustCompile(`(?m)^\$ .*(\|\| *(true|echo|:)|/dev/null|2>&1).*`)
	comment := regexp.MustCompile(`#.*`)
	stock := regexp.MustCompile(`^{ dgate( { resources \S+ })? }( http://\w*:8080 { dgate })?` +
		`( http://localhost:\d+ { respond ("[^"]*"|\S+) })?$`)

	for page, text := range manualPages(t) {
		for _, command := range scaffolding.FindAllString(text, -1) {
			t.Errorf("%s: %s\nshow the output or …, and `$ echo $?` after a command that fails", page, command)
		}
		words := strings.Fields(comment.ReplaceAllString(namedBlocks(text)["Caddyfile"], ""))
		if stock.MatchString(strings.Join(words, " ")) {
			t.Errorf("%s repeats the shared Caddyfile: link to caddyfile.md#run-the-examples", page)
		}
	}
}

// A project must not mix apply with the Caddyfile's option resources, so the guides teach one way.
func TestGuidesTeachApply(t *testing.T) {
	aboutTheOption := []string{
		"caddyfile.md", "cluster.md", "install.md", "resource-files.md", "your-caddy.md",
		"tutorial.md", // its server keeps the file of the package, which is another project
	}
	for page, text := range manualPages(t) {
		if slices.Contains(aboutTheOption, filepath.Base(page)) {
			continue
		}
		for _, b := range codeBlocks(text) {
			if b.language == "caddyfile" && loadsResources.MatchString(b.text) {
				t.Errorf("%s loads resources in its Caddyfile: use dgate-cli apply", page)
			}
		}
	}
}

// Readers copy examples, so a page that sets up a gateway must set up a safe one.
func TestManualUsesTheSafeDefaults(t *testing.T) {
	var want map[string]any
	data, err := resource.MarshalUnescaped(resource.SafeNamespace(""))
	if err != nil {
		t.Fatalf("encoding the safe namespace: %v", err)
	}
	if err := yaml.Unmarshal(data, &want); err != nil {
		t.Fatalf("decoding the safe namespace %s: %v", data, err)
	}

	delete(want, "name")
	setsUp := regexp.MustCompile(`(?m)^project: |^\$ .*dgate-cli (apply|import|(route|service) create) `)
	creates := regexp.MustCompile(`(?m)^\$ .* namespace (create .*|set .* --safe-defaults)`)
	for page, text := range manualPages(t) {
		commands, namespaces := creates.FindAllString(text, -1), listedNamespaces(t, page, text, want)
		hasEdition := strings.Contains(text, "\nedition: 2027") ||
			filepath.Base(page) == "pipeline.md" // it continues with the project of environments.md
		if setsUp.MatchString(text) {
			if len(commands)+len(namespaces) == 0 && !hasEdition {
				t.Errorf("%s creates resources without the safe defaults, want an edition or a namespace", page)
			}
		}

		for _, command := range commands {
			if !strings.Contains(command, " --safe-defaults") {
				t.Errorf("%s: %s lacks --safe-defaults", page, command)
			}
		}

		for _, namespace := range namespaces {
			for field, value := range want {
				if field == "errors" && strings.Contains(namedBlocks(text)["Caddyfile"], "handle_errors") {
					continue // the page has its own error format, which needs errors: null
				}
				if namespace[field] != value {
					t.Errorf("%s: a namespace has %s: %v, want %v", page, field, namespace[field], value)
				}
			}
		}
	}
}

// listedNamespaces returns the namespaces in the YAML blocks of a page. An edition adds the defaults to them.
func listedNamespaces(t *testing.T, page, text string, defaults map[string]any) (all []map[string]any) {
	for _, b := range codeBlocks(text) {
		if b.language != "yaml" || !strings.Contains("\n"+b.text, "\nnamespaces:") {
			continue
		}
		var file struct {
			Edition    int
			Namespaces []map[string]any
		}

		if err := yaml.Unmarshal([]byte(b.text), &file); err != nil {
			t.Errorf("%s: %v", page, err)
		}
		for _, namespace := range file.Namespaces {
			if file.Edition != 0 {
				namespace = withDefaults(namespace, defaults)
			}
			all = append(all, namespace)
		}
	}

	return all
}

// checkStrictly runs check on the resource files of a page or an example, which are in dir. The files
// resources*.yaml belong together, and any other may rely on them. A page that shows its own check of a file can add
// flags, or demonstrate a finding.
func checkStrictly(t *testing.T, c *harness.Caddy, dir string) {
	if strings.HasPrefix(t.Name(), "TestPages/") { // readers never see these
		return
	}
	check := func(files ...string) ([]byte, error) {
		args := []string{"dgate", "check"}
		for _, file := range files {
			args = append(args, "-f", file)
		}
		return c.Command(t.Context(), cmp.Or(c.Program, "caddy"), args...).CombinedOutput()
	}

	steps := consoleSteps(read(t, filepath.Join(dir, "README.md")))
	top, _ := fs.Glob(os.DirFS(dir), "*.yaml")
	nested, _ := fs.Glob(os.DirFS(dir), "*/*.yaml")
	isProject := regexp.MustCompile(`(?m)^(project|edition|routes):`)
	for _, file := range append(top, nested...) {
		name, _, _ := strings.Cut(file, "/")
		shown := slices.ContainsFunc(steps, func(s step) bool {
			covers := strings.Contains(s.command, " -f "+name) || !strings.Contains(s.command, " -f ")
			return covers && strings.Contains(s.command, "dgate check")
		})
		if shown || !isProject.MatchString(read(t, filepath.Join(dir, file))) {
			continue
		}

		const shared = "resources*.yaml"
		if strings.HasPrefix(name, "resources") {
			name = shared
		}
		out, err := check(name)
		if err != nil && name != shared && slices.Contains(top, "resources.yaml") {
			var more []byte
			more, err = check(shared, name)
			out = append(out, more...)
		}
		if err != nil {
			t.Errorf("%s fails check: %v\n%s", file, err, out)
		}
	}
}

// The site shows 72 columns of code in a window of 1280 pixels.
func TestManualFitsThePage(t *testing.T) {
	flowResource := regexp.MustCompile(`(?m)^ *- \{.*`)
	for page, text := range manualPages(t) {
		t.Run(strings.TrimSuffix(filepath.Base(page), ".md"), func(t *testing.T) {
			for _, b := range codeBlocks(text) {
				for line := range strings.SplitSeq(b.text, "\n") {
					if utf8.RuneCountInString(strings.ReplaceAll(line, "\t", "    ")) > 72 {
						t.Errorf("%s: this line has over 72 columns:\n%s", page, line)
					}
				}
				if line := flowResource.FindString(b.text); b.language == "yaml" && line != "" {
					t.Errorf("%s: write this as block YAML:\n%s", page, line)
				}
			}
		})
	}
}
