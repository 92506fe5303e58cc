package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestOnlyTestsThatAreRepeatedAreListed(t *testing.T) {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"released/a/a_test.go": `package a
			func TestMain()       {}
			func TestSame()       { same() }
			func TestMoved()      {}
			func TestEdited()     { want(200) }
			func TestDeleted()    {}
			func TestNewStatus()  { check() }
			func TestNewMethod()  { client{}.get() }
			func TestInBoth()     {}
			func same()           { same() }
			func check()          { want(status) }
			func (c client) get() { want(200) }
			const status = 200`,
		"released/b/b_test.go": `package b
			func TestInBoth() { want(200) }`,

		"today/a/a_test.go": `package a
			func TestMain()       {}
			// A new comment.
			func TestSame()       { same() }
			func TestEdited()     { want(403) }
			func TestNewStatus()  { check() }
			func TestNewMethod()  { client{}.get() }
			func TestInBoth()     {}
			func TestAdded()      {}
			func same()           { same() }
			func check()          { want(status) }
			func (c client) get() { want(403) }
			const status = 403`,
		"today/c/c_test.go": `package c
			func TestMoved()      {}`,
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}

	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", files); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	if err := run(&out, []string{"today", "released/a", "released/b"}); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "TestMoved\nTestSame\n"; got != want {
		t.Errorf("got the tests %q, want %q", got, want)
	}

	if err := run(&out, []string{"today", "released/missing"}); err == nil {
		t.Error("got no error for a package that does not exist, want one")
	}
}
