package stories

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestDocs runs the pages of docs that have a Caddyfile, or tests of modules. A page is an example like those of
// TestExamples, in one file: a block of code that is fenced by "```ts auth.ts" is the file auth.ts.
func TestDocs(t *testing.T) {
	mark.Thorough(t)
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the pages use curl: ", err)
	}

	for name, text := range runnablePages(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runPage(t, text)
		})
	}
}

// runnablePages returns the text of each page that has a Caddyfile or tests of modules, by its base name.
func runnablePages(t *testing.T) map[string]string {
	pages := map[string]string{}
	for _, page := range markdownFiles(t) {
		name, inManual := strings.CutPrefix(page, "../../docs/")
		if !inManual || page == tutorialPage { // see TestExamples and TestTutorial
			continue
		}

		text := read(t, page)
		if name == "environments.md" { // that page goes on with the same project and tokens
			text += read(t, "../../docs/pipeline.md")
		}
		files := pageFiles(t, text)
		isTest := func(name string) bool { return strings.HasSuffix(name, ".test.ts") }
		if files["Caddyfile"] == "" && !slices.ContainsFunc(slices.Collect(maps.Keys(files)), isTest) {
			continue
		}

		base := strings.TrimSuffix(filepath.Base(name), ".md")
		for pages[base] != "" { // a guide and its reference have the same name
			base += "+"
		}
		pages[base] = text
	}

	if len(pages) == 0 {
		t.Fatal("no page has a Caddyfile: has the form of the pages changed?")
	}
	return pages
}

// TestPages runs examples that have the form of a page, but are too detailed for the manual.
func TestPages(t *testing.T) {
	mark.Thorough(t)
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the pages use curl: ", err)
	}
	pages, err := filepath.Glob("testdata/pages/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal("no pages: ", err)
	}

	for _, page := range pages {
		t.Run(strings.TrimSuffix(filepath.Base(page), ".md"), func(t *testing.T) {
			t.Parallel()
			runPage(t, read(t, page))
		})
	}
}

// runPage saves the files of a page and runs its commands.
func runPage(t *testing.T, text string) { runExample(t, savePage(t, text)) }

// savePage turns a page into a directory like those in examples.
func savePage(t *testing.T, text string) string {
	dir := t.TempDir()
	files := pageFiles(t, text)
	if !loadsResources.MatchString(files["Caddyfile"]) {
		text = saveAsRead(text, files)
	}

	write(t, filepath.Join(dir, "README.md"), text)
	for name, content := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, file, content)
	}
	return dir
}

var (
	loadsResources = regexp.MustCompile(`(?m)^\s*resources `)
	resourceFile   = regexp.MustCompile(`^yaml (resources[\w-]*\.yaml)$`)
)

// saveAsRead makes a page's commands see the files resources*.yaml as a reader has saved them by then. It returns the
// page with a command in place of each of their blocks, and adds the versions that those copy to files. The whole files
// stay for the checks that precede the commands.
func saveAsRead(text string, files map[string]string) string {
	saved := map[string]string{}
	versions := 0
	text = fence.ReplaceAllStringFunc(text, func(block string) string {
		parts := fence.FindStringSubmatch(block)
		file := resourceFile.FindStringSubmatch(parts[1])
		if file == nil {
			return block
		}

		name := file[1]
		saved[name] += parts[2]
		versions++
		version := fmt.Sprint(".versions/", versions)
		files[version] = saved[name]
		return "```console\n$ cp " + version + " " + name + "\n```"
	})

	return "```console\n$ rm -f resources*.yaml\n```\n" + text
}

// pageFiles returns the files that a reader saves: those of the page, and the shared Caddyfile if it links to that.
func pageFiles(t *testing.T, text string) map[string]string {
	files := namedBlocks(text)
	if strings.Contains(text, "caddyfile.md#run-the-examples)") {
		section := between(t, read(t, "../../docs/caddyfile.md"), "\n## Run the examples\n", "\n## ")
		files["Caddyfile"] = between(t, section, "```caddyfile\n", "```")
	}
	return files
}

// codeBlock is a fenced block of code. The fence "```ts auth.ts" gives it a language and a file name.
type codeBlock struct{ language, name, text string }

func codeBlocks(text string) []codeBlock {
	var blocks []codeBlock
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		language, name, _ := strings.Cut(strings.TrimSpace(m[1]), " ")
		blocks = append(blocks, codeBlock{language, name, m[2]})
	}
	return blocks
}

// namedBlocks returns the files of a page, by name. Blocks with the same name are concatenated.
func namedBlocks(text string) map[string]string {
	files := map[string]string{}
	for _, b := range codeBlocks(text) {
		if b.name != "" {
			files[b.name] += b.text
		}
	}
	return files
}

var (
	link    = regexp.MustCompile(`(?m)(?:\]\(|^\[[^]]+\]: )([^)\s]+)`) // inline, or the definition of a reference
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	fence   = regexp.MustCompile("(?ms)^```(.*?)\n(.*?)^```")
)

// TestLinks follows the links of all Markdown files to other files of this repository, and to their headings.
// Every page of docs must be linked from another file.
func TestLinks(t *testing.T) {
	pages, linked := markdownFiles(t), map[string]bool{}
	for _, page := range pages {
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(read(t, page), ""), -1) {
			if strings.Contains(m[1], ":") {
				continue // an external URL
			}
			name, anchor, _ := strings.Cut(m[1], "#")
			target := page
			if name != "" {
				target = filepath.Join(filepath.Dir(page), name)
				linked[target] = true
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %s leads nowhere", page, m[1])
			} else if anchor != "" && !slices.Contains(anchors(read(t, target)), anchor) {
				t.Errorf("%s: %s leads to no heading; there are %q", page, m[1], anchors(read(t, target)))
			}
		}
	}

	for _, page := range pages {
		if strings.HasPrefix(page, "../../docs/") && !linked[page] {
			t.Errorf("no page links to %s", page)
		}
	}
}

// markdownFiles lists the repository's Markdown files, without those of dependencies and build output.
func markdownFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS("../.."), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case d.IsDir() &&
			(d.Name()[0] == '.' || slices.Contains([]string{"node_modules", "testdata", "bin", "dist"}, d.Name())):
			return fs.SkipDir
		case strings.HasSuffix(path, ".md"):
			files = append(files, "../../"+path)
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatal("no Markdown files: ", err)
	}

	return files
}

// anchors are what the headings of a page are linked by, as GitHub does it.
func anchors(text string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		all = append(all, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, strings.TrimSpace(m[1])))
	}

	return all
}
