// Command skips fails if a test of the repository has passed in none of the given logs of "go test -json", unless a
// list allows that. It finds tests that were skipped, that ran only a sample, or that no command selected.
//
//	skips [-root dir] [-without root,limits] list log...
//
// .ci/skips.txt describes the format of the list.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
)

func main() {
	root := flag.String("root", ".", "the `directory` of the repository")
	without := flag.String("without", "", "comma-separated `conditions` of the list that this run lacked")
	flag.Parse()
	if err := run(*root, strings.Split(*without, ","), flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1) //nolint:forbidigo // this is a main
	}
}

func run(root string, without, files []string) error {
	if len(files) < 2 {
		return errors.New("usage: skips [-root dir] [-without conditions] list log [log...]")
	}
	var contents [][]byte
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		contents = append(contents, data)
	}
	return check(os.DirFS(root), string(contents[0]), without, bytes.Join(contents[1:], nil))
}

// test is a test or a subtest, in the directory of its package.
type test struct{ dir, name string }

// result is what the logs say about a test.
type result struct {
	passed, skipped, sampled bool
	message                  string // its last line of output
}

// check returns an error for each test that has not passed and that the list does not excuse, and for each entry of the
// list that matches no test.
func check(repo fs.FS, list string, without []string, log []byte) error {
	entries, err := parseList(list)
	if err != nil {
		return err
	}
	results, dirs := map[test]result{}, map[string]string{}
	if err := findTests(repo, ".", "", results, dirs); err != nil {
		return err
	}
	if err := readLog(log, dirs, results); err != nil {
		return err
	}
	var problems []string
	unused := maps.Collect(slices.All(entries))
	for t, r := range results {
		excused := false
		for i, e := range entries {
			if e.dir == t.dir && e.names.MatchString(t.name) {
				delete(unused, i)
				excused = excused || e.needs == "never" || slices.Contains(without, e.needs)
			}
		}
		switch {
		case r.passed || excused:
		case r.sampled:
			problems = append(problems, fmt.Sprintf("%s %s has passed only as a sample", t.dir, t.name))
		case r.skipped:
			problems = append(problems, fmt.Sprintf("%s %s was skipped: %s", t.dir, t.name, r.message))
		default:
			problems = append(problems, fmt.Sprintf("%s %s has not passed in any step", t.dir, t.name))
		}
	}
	for _, e := range unused {
		problems = append(problems, fmt.Sprintf("line %d of the list matches no test", e.line))
	}
	if len(problems) == 0 {
		return nil
	}
	slices.Sort(problems)
	return errors.New(strings.Join(problems, "\n"))
}

// entry is a line of the list.
type entry struct {
	line       int
	needs, dir string
	names      *regexp.Regexp
}

func parseList(list string) ([]entry, error) {
	var entries []entry
	for i, line := range strings.Split(list, "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if len(fields) < 4 {
			return nil, fmt.Errorf("line %d of the list: want a condition, a directory, tests and a reason", i+1)
		}
		names, err := regexp.Compile("^(" + fields[2] + ")($|/)")
		if err != nil {
			return nil, fmt.Errorf("line %d of the list: %w", i+1, err)
		}
		entries = append(entries, entry{i + 1, fields[0], fields[1], names})
	}
	return entries, nil
}

// testName matches the functions that go test runs, and TestMain.
var testName = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

// findTests adds the tests in and below dir to results, whatever their build constraints, and maps import paths to
// directories in dirs.
func findTests(repo fs.FS, dir, importPath string, results map[test]result, dirs map[string]string) error {
	if mod, err := fs.ReadFile(repo, path.Join(dir, "go.mod")); err == nil {
		importPath = modfile.ModulePath(mod)
	}
	dirs[importPath] = dir
	files, err := fs.ReadDir(repo, dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		name := path.Join(dir, f.Name())
		switch {
		case f.Name()[0] == '.' || f.Name() == "testdata" || f.Name() == "node_modules" || name == "bin":
		case f.IsDir():
			if err := findTests(repo, name, importPath+"/"+f.Name(), results, dirs); err != nil {
				return err
			}
		case strings.HasSuffix(name, "_test.go"):
			source, err := fs.ReadFile(repo, name)
			if err != nil {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, decl := range file.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name != "TestMain" &&
					testName.MatchString(fn.Name.Name) {
					results[test{dir, fn.Name.Name}] = result{}
				}
			}
		}
	}
	return nil
}

// framing matches the lines that package testing prints around the output of a test.
var framing = regexp.MustCompile(`^\s*(===|---) `)

// sampleNotice is what Sample of tests/mark logs when it leaves cases out.
const sampleNotice = "only a sample: select this test with -run for all cases"

func readLog(log []byte, dirs map[string]string, results map[test]result) error {
	sampling := map[test]bool{} // the top-level tests whose current run is a sample
	for dec := json.NewDecoder(bytes.NewReader(log)); dec.More(); {
		var event struct{ Action, Package, Test, Output string }
		if err := dec.Decode(&event); err != nil {
			return fmt.Errorf("reading the logs: %w", err)
		}
		if event.Test == "" {
			continue
		}
		t := test{dirs[event.Package], event.Test}
		r := results[t]
		name, _, _ := strings.Cut(t.name, "/")
		top := test{t.dir, name}
		switch {
		case event.Action == "run":
			delete(sampling, t)
		case strings.Contains(event.Output, sampleNotice):
			sampling[top] = true
		case event.Action == "pass" && sampling[top]:
			r.sampled = true
		case event.Action == "pass":
			r.passed = true
		}
		r.skipped = r.skipped || event.Action == "skip"
		if event.Output != "" && !framing.MatchString(event.Output) {
			r.message = strings.TrimSpace(event.Output)
		}
		results[t] = r
	}
	return nil
}
