package main

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for statement, want := range map[string]string{
		"if n++; n > 1 {}":                  sideEffect,
		"if f(); done {}":                   sideEffect,
		"if x.done = f(); x.done {}":        sideEffect,
		"if a {} else if b = f(); b {}":     sideEffect,
		"switch n += 2; n {}":               sideEffect,
		"_ = a || b && c":                   mixed,
		"if f(a && b || c) {}":              mixed,
		"if err := f(); err != nil {}":      "",
		"if n, err = f(); err != nil {}":    "",
		"if v, ok = m[k]; ok {}":            "",
		"_ = a || (b && c) || !(d && e)":    "",
		"for i = 0; i < n && !done; i++ {}": "",
	} {
		t.Run(statement, func(t *testing.T) {
			err := check("p.go", "package p\nfunc _() {\n"+statement+"\n}")

			switch {
			case want == "" && err != nil:
				t.Errorf("got %v, want no problem", err)
			case want != "" && (err == nil || !strings.HasPrefix(err.Error(), "p.go:3:")):
				t.Errorf("got %v, want a problem in line 3", err)
			case want != "" && !strings.HasSuffix(err.Error(), want):
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
