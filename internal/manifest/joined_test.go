package manifest

import (
	"fmt"
	"strings"
	"testing"
)

func TestJoinedDirectivesAreDefects(t *testing.T) {
	for text, lost := range map[string]string{
		"\nheader A b\nrespond \"back soon\" 503":                 "respond",
		"header A b\nrespond 503 # closed":                        "respond",
		">\nrequest_header -X-Debug\nrequest_header -X-Hunter2":   "request_header",
		">- # a note\nheader A\nb\nlog_skip":                      "log_skip",
		">\n# a note\nheader A b":                                 "header",
		"&text\nheader A \"é\"\n\nheader B c\nuri strip_prefix /": "uri",
		"'header A b\nrespond 503'":                               "respond",

		"|\nheader A b\nrespond 503":                         "",
		"\nheader A b\n\nrespond 503":                        "",
		">\nheader {\n  method GET\n}\n\nrespond 503":        "",
		`"header A b\nrespond 503"`:                          "",
		"log_append a method GET":                            "",
		"log_append a method GET # a note":                   "",
		">\nheader Content-Security-Policy\n\"default-src\"": "",
		">\nrespond \"There was an\nerror in it\" 503":       "",
		">\nlog_append\nmethod {method}":                     "",
		">\nheader X-Kind\nerror":                            "",
		">\nredir *\nheader.example 301":                     "",
	} {
		for _, lineEnd := range []string{"\n", "\r\n", "\r"} {
			step := "  - caddy: " + strings.ReplaceAll(text, "\n", "\n      ")
			file := "routes:\n- name: r\n  paths: [/]\n  use:\n" + step + "\n\n  - cors: {}\n"
			files, err := ReadUpload("f.yaml", []byte(strings.ReplaceAll(file, "\n", lineEnd)), "")
			if err != nil {
				t.Fatalf("reading %q: %v", text, err)
			}

			want := ""
			if lost != "" {
				want = fmt.Sprintf(`route r: use[0].caddy loses the directive %s, which YAML joins to the line above: `+
					`write "caddy: |", and the directives on the lines below it, `+
					`or move the word to the line above if it is an argument`, lost)
			}
			if got := strings.Join(files.Defects.Messages(), "\n"); got != want {
				t.Errorf("reading %q with the line end %q: got the defects %q, want %q", text, lineEnd, got, want)
			}
		}
	}
}
