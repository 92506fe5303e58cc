package manifest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDroppedExclamationMarkIsDefect(t *testing.T) {
	const route = "routes:\n- name: r\n  paths: [/]\n  "
	for text, want := range map[string][]string{
		route + `when: ! method('GET')`:                             {"when"},
		route + `when: ! "method('GET')"`:                           {"when"},
		route + "use:\n  - key-auth: {}\n    when: ! method('GET')": {"use[0].when"},
		route + "tags: [a, &b ! b, *b, ! c]":                        {"tags[1]", "tags[3]"},
		"secrets: [{name: s, data: ! hunter2}]":                     {"data"},

		route + `when: "! method('GET')"`:            nil,
		route + "when: >-\n    ! method('GET')":      nil,
		route + `when: path('/') && ! method('GET')`: nil,
		route + `tags: [!!str 1]`:                    nil,
	} {
		files, err := ReadUpload("f.yaml", []byte(text), "")
		if err != nil {
			t.Fatalf("reading %q: %v", text, err)
		}

		var got []string
		for _, defect := range files.Defects {
			got = append(got, defect.Field)
			if strings.Contains(defect.Message, "hunter2") {
				t.Errorf("reading %q: got %q, want a defect without the secret", text, defect)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("reading %q: fields with a defect (-want +got):\n%s", text, diff)
		}
	}
}
