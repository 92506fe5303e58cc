package envfile

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// utf16 encodes ASCII text as UTF-16LE.
func utf16(ascii string) string { return strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }

func TestNotesOfDamage(t *testing.T) {
	const (
		ansi   = "CITY=K\xf6ln\n"
		mixed  = "0.env is only partly UTF-16"
		hidden = "CITY is ignored here, because it follows a byte order mark"
	)

	for name, tt := range map[string]struct {
		files []string
		shell string // the value of CITY there
		want  string // a part of the only note after CITY was used, or "" for none
		fails bool
	}{
		"ANSI":                 {files: []string{ansi}, want: "0.env:1: the value of CITY is not valid UTF-8"},
		"ANSI elsewhere":       {files: []string{"# f\xfcr\nTOWN=D\xfcren\nCITY=Bonn # f\xfcr\n"}},
		"a later line wins":    {files: []string{ansi + "CITY=Bonn\n"}},
		"an earlier file wins": {files: []string{"CITY=Bonn\n", ansi}},
		"the shell wins":       {files: []string{ansi}, shell: "Bonn"},
		"UTF-8 with a mark":    {files: []string{"\ufeffCITY=Köln\n"}},
		"UTF-16":               {files: []string{"\xff\xfe" + utf16("A=1\r\nCITY=Bonn\r\n")}},

		"joined": {
			files: []string{"\ufeffCITY=Bonn\n\ufeffCITY=Köln\n"}, want: "0.env:2: " + hidden,
		},
		"joined within a line":    {files: []string{"A=1\ufeffCITY=Bonn\n"}, want: hidden},
		"joined to the value":     {files: []string{"CITY=Bonn\ufeffA=1\n"}, want: "the value of CITY contains"},
		"joined at a comment":     {files: []string{"A=1\n\ufeff# x\n"}, want: "0.env:2: this line has", fails: true},
		"ANSI after a mark":       {files: []string{"\ufeffCITY=Bonn\nTOWN=D\xfcren\n"}, want: hidden},
		"UTF-16 after odd bytes":  {files: []string{"A=1\r\n" + utf16("CITY=Bonn\r\n")}, want: mixed, fails: true},
		"UTF-16 after even bytes": {files: []string{"A=12\r\n" + utf16("CITY=Bonn\r\n")}, want: mixed},
		"UTF-8 after UTF-16": {
			files: []string{"\xff\xfe" + utf16("A=1\n") + "CITY=Bonn\n"}, want: mixed, fails: true,
		},
		"an error of other causes": {files: []string{"# f\xfcr\nCITY\n"}, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			var files []string
			for i, content := range tt.files {
				files = append(files, fmt.Sprint(i, ".env"))
				if err := os.WriteFile(files[i], []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			var notes strings.Builder
			loader := NewLoader(func(string) string { return tt.shell }, &notes)
			warnings, err := loader.Load(files, func(string, string) error { return nil })
			if (err != nil) != tt.fails || len(warnings) > 0 {
				t.Fatalf("got error %v and warnings %q, want failure %t and no warnings", err, warnings, tt.fails)
			}
			loader.NoteUse("CITY")
			loader.NoteUse("CITY")

			got := notes.String()
			wantLines := min(len(tt.want), 1)
			if !strings.Contains(got, tt.want) || strings.Count(got, "\n") != wantLines {
				t.Errorf("got the notes %q, want %d with %q", got, wantLines, tt.want)
			}
			if strings.Contains(got, "Bonn") {
				t.Errorf("got the notes %q, want them without the value", got)
			}
		})
	}
}
