package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// The marks are in another module, so the two cannot share a constant.
func TestSampleNoticeIsThatOfTheMark(t *testing.T) {
	source, err := os.ReadFile("../../tests/mark/mark.go")
	if err != nil || !strings.Contains(string(source), sampleNotice) {
		t.Errorf("tests/mark does not log %q: %v", sampleNotice, err)
	}
}

func TestCheck(t *testing.T) {
	repo := fstest.MapFS{
		"go.mod": {Data: []byte("module example.com/m")},
		"a/a_test.go": {
			Data: []byte("//go:build rare\n\npackage a\nfunc TestMain() {}\nfunc TestA() {}\nfunc Testify() {}"),
		},
		"a/testdata/x_test.go": {Data: []byte("package x\nfunc TestX() {}")},
		"b/go.mod":             {Data: []byte("module example.com/other")},
		"b/b_test.go":          {Data: []byte("package b\nfunc FuzzB() {}")},
	}

	event := func(action, name string) string {
		return fmt.Sprintf(`{"Action":"output","Package":"example.com/m/a","Test":%[2]q,"Output":"  no disk\n"}
			{"Action":"output","Package":"example.com/m/a","Test":%[2]q,"Output":"--- SKIP: x\n"}
			{"Action":%[1]q,"Package":"example.com/m/a","Test":%[2]q}`, action, name)
	}

	pass, skip := event("pass", "TestA"), event("skip", "TestA")
	const begin = `{"Action":"run","Package":"example.com/m/a","Test":"TestA"}`
	sample := begin + `{"Action":"output","Package":"example.com/m/a","Test":"TestA","Output":"` + sampleNotice + `"}`
	for name, tt := range map[string]struct{ list, without, log, want string }{
		"passed":                  {log: pass},
		"passed in another step":  {log: skip + pass + skip},
		"skipped":                 {log: skip, want: "a TestA was skipped: no disk"},
		"not selected":            {want: "a TestA has not passed in any step"},
		"skipped subtest":         {log: pass + event("skip", "TestA/x"), want: "a TestA/x was skipped: no disk"},
		"listed":                  {list: "# comment\n\nnever a TestA why", log: skip},
		"subtest of a listed one": {list: "never a TestA why", log: pass + event("skip", "TestA/x")},
		"condition is lacking":    {list: "root a TestA why", without: "long,root", log: skip},
		"condition is met": {
			list: "root a TestA why", without: "long", log: skip, want: "a TestA was skipped: no disk",
		},
		"prefix of a name":  {list: "never a Test why", log: pass, want: "line 1 of the list matches no test"},
		"another directory": {list: "never b TestA why", log: pass, want: "line 1 of the list matches no test"},
		"no reason": {
			list: "never a TestA", want: "line 1 of the list: want a condition, a directory, tests and a reason",
		},
		"only a sample":      {log: sample + pass, want: "a TestA has passed only as a sample"},
		"sample, then whole": {log: sample + pass + begin + pass},
		"whole, then sample": {log: begin + pass + sample + pass},
		"subtest only in a sample": {
			log: pass + sample + event("pass", "TestA/x") + pass, want: "a TestA/x has passed only as a sample",
		},
		"truncated log": {log: pass + "{", want: "reading the logs: unexpected EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			log := `{"Action":"pass","Package":"example.com/other","Test":"FuzzB"}` + tt.log
			got := ""
			if err := check(repo, tt.list, strings.Split(tt.without, ","), []byte(log)); err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
