package cli_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// times are those of transactions.
var times = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`)

func TestHistory(t *testing.T) {
	sh := newShell(t, map[string]string{
		"a.ts":   "export const a = 1;\n\tnext\n",
		"b.ts":   "export const a = 2;\n\tnext\n",
		"r.yaml": "services: [{name: s, urls: [http://a]}]\nroutes: [{name: r, paths: [/r], methods: [GET], service: s}]\n",
	})

	sh.mustRun(
		t, "module create m payload@=FILES/a.ts", "module create m payload@=FILES/b.ts", "apply -f FILES/r.yaml",
		"service create s urls=http://b",
	)
	for _, tt := range []struct {
		line, want string // what it prints, and its error
	}{
		{"history", `
INDEX  TIME  SOURCE   CHANGES
5      TIME  command  ~ service s
4      TIME  file     + service s, + route r
3      TIME  command  ~ module m
2      TIME  command  + module m
1      TIME  api      + namespace default
`},
		{
			"history mod m --limit 1",
			"\nINDEX  TIME  SOURCE   CHANGES\n3      TIME  command  ~ module m\nfor older ones: --before 3\n",
		},
		{"history --author ada", "\nno changes\n"},
		{"history rout", "\ninput error: unknown resource kind rout; did you mean route?\n"},
		{"history show 3", `
transaction 3, TIME (command)
~ module default/m
    payload
        @@ -1,2 +1,2 @@
        -export const a = 1;
        +export const a = 2;
             next
`},
		{
			"history show 4",
			"\ntransaction 4, TIME (file)\n+ service default/s\n    urls: http://a\n+ route default/r\n    paths: /r\n    methods: GET\n    service: s\n",
		},
		{"revert last", "\ninput error: revert takes the index of a transaction, a number that history shows\n"},
		{
			"revert 4",
			"\n400 error from server: transaction 4 cannot be reverted: service default/s has changed again, in transaction 5: revert that first, or roll back individual resources\n",
		},
		{"revert 5 --dry-run", "\n~ service default/s\n    urls: http://b → http://a\n"},
		{"revert 5 -o json --dry-run", `
{
  "index": 5,
  "results": [
    {
      "kind": "service",
      "key": {
        "name": "s",
        "namespace": "default"
      },
      "action": "changed",
      "version": 5,
      "fields": [
        {
          "field": "urls",
          "old": [
            "http://b"
          ],
          "new": [
            "http://a"
          ]
        }
      ]
    }
  ]
}
`},
		{"revert 5", "\n~ service default/s\n    urls: http://b → http://a\ndone, at index 6\n"},
		{"revert 5", "\nwarning: there is nothing to undo: everything is as it was before [nothing-to-undo]\n"},
		{"rollback service", "\ninput error: rollback takes a kind and a name, as in rollback route users\n"},
		{"rollback service s", "\n~ service default/s\n    urls: http://a → http://b\ndone, at index 7\n"},
		{"rollback service s --to 4", "\n~ service default/s\n    urls: http://b → http://a\ndone, at index 8\n"},
		{
			"history show 6",
			"\ntransaction 6, TIME (command)\nreverted 5\n~ service default/s\n    urls: http://b → http://a\n",
		},
	} {
		got := sh.run(t, tt.line)
		text := "\n" + times.ReplaceAllString(got.Stdout+got.Stderr, "TIME")
		text = strings.ReplaceAll(text, "INDEX  TIME                 ", "INDEX  TIME  ")
		if diff := cmp.Diff(tt.want, text); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.line, diff)
		}
	}
}

// The manual takes the index for revert from the first row of the environment's history.
func TestHistoryOfEnvironmentUndoesChangeOfItsNamespace(t *testing.T) {
	sh := newProject(t, nil)
	sh.mustRun(t,
		"apply -e production", "apply -e staging",
		"namespace set production tags=bad", "namespace set staging tags=later",
	)

	for _, line := range []string{"history -e production", "history -n production", "history namespace -e production"} {
		sh.expectOutput(t, line+" --limit 1", 0, "~ namespace production", "!staging")
	}

	_, firstRow, _ := strings.Cut(sh.run(t, "history -e production").Stdout, "\n")
	sh.mustRun(t, "revert "+strings.Fields(firstRow)[0])
	sh.expectOutput(t, "namespace get production", 0, "!bad")
	sh.expectOutput(t, "service get a -e production", 0, "red.test")
	sh.expectOutput(t, "namespace get staging", 0, "later")
}
