package stories

import (
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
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

// Readers copy examples, so a page that sets up a gateway must set up a safe one.
func TestManualUsesTheSafeDefaults(t *testing.T) {
	var want map[string]any
	data, err := resource.PlainJSON(resource.SafeNamespace(""))
	if err != nil || yaml.Unmarshal(data, &want) != nil {
		t.Fatalf("%s: %v", data, err)
	}
	delete(want, "name")
	setsUp := regexp.MustCompile(`(?m)^project: |^\$ .*dgate-cli (apply|import|(route|service) create) `)
	creates := regexp.MustCompile(`(?m)^\$ .* namespace create .*`)
	for page, text := range manualPages(t) {
		commands, namespaces := creates.FindAllString(text, -1), listedNamespaces(t, page, text, want)
		hasEdition := strings.Contains(text, "\nedition: 2027")
		if setsUp.MatchString(text) && len(commands)+len(namespaces) == 0 && !hasEdition {
			t.Errorf("%s creates resources, but has no edition or namespace with the safe defaults", page)
		}
		for _, command := range commands {
			if !strings.Contains(command, " --safe-defaults") {
				t.Errorf("%s: %s lacks --safe-defaults", page, command)
			}
		}
		for _, namespace := range namespaces {
			for field, value := range want {
				if namespace[field] != value {
					t.Errorf("%s: a namespace lacks %s: %v", page, field, value)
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
