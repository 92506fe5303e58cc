package manifest

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func TestEditionEqualsItsValuesWrittenOut(t *testing.T) {
	const (
		service = "services: [{name: s, urls: ['http://s']"
		module  = "modules: [{name: m, payload: eA=="
	)

	read := func(text string) resource.Object {
		files, err := ReadUpload("f.yaml", []byte(text), "")
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return files.Resources[0].Object
	}

	for written, added := range map[string]string{
		service: ", retries: 1, requestTimeout: 15m",
		service + ", retries: 0, requestTimeout: 0": "",
		service + ", <<: {retries: 3}":              ", requestTimeout: 15m",
		module:                                      ", edition: 2027",
		module + ", edition: 2026":                  "",
		"routes: [{name: r, paths: [/]":             "",
		"namespaces: [{name: n":                     ", denyByDefault: true, preserveHost: true, errors: json",
		"namespaces: [{denyByDefault: false, preserveHost: false, errors: null": "",
	} {
		want := read(written + added + "}]")
		for _, form := range []string{"edition: 2027\nLIST", "LIST\nedition: '2027'", "LIST\n---\nedition: 2027"} {
			text := strings.Replace(form, "LIST", written+"}]", 1)
			if diff := cmp.Diff(want, read(text)); diff != "" {
				t.Errorf("%s (-want +got):\n%s", text, diff)
			}
		}
	}
}

func TestEditionHoldsForItsFile(t *testing.T) {
	dir := unpack(t, `
-- a.yaml --
project: shop
edition: 2027
consumers: [{name: c, namespace: new}]
-- b.yaml --
services: [{name: s, urls: ['http://s']}, {name: t, urls: ['http://t']}]
-- book.yaml --
edition: 2
title: of another program
`)

	files, err := Reader{LookupEnv: environment}.Read([]string{dir})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range files.Resources {
		s, ok := r.Object.(*resource.Service)
		if !ok {
			continue
		}

		if s.Retries != 3 {
			t.Errorf("service %s of the file without an edition has %d retries, want 3", s.Name, s.Retries)
		}
		if s.RequestTimeout != 0 {
			t.Errorf("service %s of the file without an edition has the timeout %v, want 0", s.Name, s.RequestTimeout)
		}
	}

	if got := files.Resources.RequiredNamespaces(); len(got) != 1 || got[0].Name != "new" {
		t.Errorf("RequiredNamespaces = %+v, want only the namespace new", got)
	}
	if len(files.Warnings) != 1 || files.Warnings[0].Rule != lint.MixedEditions {
		t.Errorf("Read warned %v, want one warning, about mixed editions", files.Warnings)
	}
}

func TestEditionMistakes(t *testing.T) {
	const list = "\nconsumers: [{name: c}]\n"
	for text, want := range map[string]string{
		"edition: 2027":             "a.yaml:1: edition holds only for its own file",
		"project: a\nedition: 2027": "a.yaml:2: edition holds only for its own file",
		"edition: 2028" + list:      "a.yaml:1: edition must be 2027",
		"edition:" + list:           "a.yaml:1: edition must be 2027",
		"edition: [2027]" + list:    "a.yaml:1: edition must be 2027",

		"project: a\nedition: 2027" + list + "-- b.yaml --\nproject: b\nnamespaces: [{}]": "default lacks {deny",
	} {
		dir := unpack(t, "-- a.yaml --\n"+text)
		_, err := Reader{LookupEnv: environment, AllowSeveralProjects: true}.Read([]string{dir})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want %q, got %v", text, want, err)
		}
	}
}

func TestListedNamespaceWarnsOnlyIfEditionChangesOthers(t *testing.T) {
	unset := &resource.Namespace{Name: "default"}
	hostOff := resource.SafeNamespace("default")
	hostOff.PreserveHost = resource.ToggleOff
	const allButErrors = "denyByDefault: true, preserveHost: null"

	for name, tt := range map[string]struct {
		written string
		stored  *resource.Namespace
		route   string // the stored one
		owned   bool
		want    string // the end of the warning
	}{
		"one setting is left":  {written: allButErrors, stored: unset, route: "old", want: "write {errors: null}"},
		"false is replaced":    {stored: hostOff, route: "old", want: "write {preserveHost: false}"},
		"all are written":      {written: allButErrors + ", errors: json", stored: unset, route: "old"},
		"nothing changes":      {stored: resource.SafeNamespace("default"), route: "old"},
		"the route is listed":  {stored: unset, route: "listed"},
		"the route is owned":   {stored: unset, route: "old", owned: true},
		"the namespace is new": {},
	} {
		t.Run(name, func(t *testing.T) {
			const head = "project: shop\nedition: 2027\nroutes: [{name: listed, paths: [/]}]\n"
			dir := unpack(t, "-- f.yaml --\n"+head+"namespaces: [{"+tt.written+"}]\n")
			files, err := Reader{LookupEnv: environment}.Read([]string{dir})
			if err != nil {
				t.Fatal(err)
			}

			owners := map[string]string{tt.route: ""}
			if tt.owned {
				owners[tt.route] = files.Project
			}

			got := ""
			for _, listed := range files.Resources.NamespacesWithEdition() {
				found, err := listed.Warnings(tt.stored, func() (map[string]string, error) { return owners, nil })
				if err != nil {
					t.Fatal(err)
				}
				got += strings.Join(found.Messages(), "\n")
			}
			if (got == "") != (tt.want == "") || !strings.HasSuffix(got, tt.want) {
				t.Errorf("listing {%s}: got the warning %q, want the ending %q", tt.written, got, tt.want)
			}
		})
	}
}

// Users add their files to the project of the Linux package, with or without an edition.
func TestPackagedFileMixesNoEditions(t *testing.T) {
	current, err := os.ReadFile("../../packaging/resources.d/project.yaml")
	if err != nil {
		t.Fatal(err)
	}
	const writtenOut = "project: dgate-package\nnamespaces: [{name: default, denyByDefault: true, " +
		"strictPaths: true, strictGuards: true, preserveHost: true, errors: json}]\n"

	for _, packaged := range []string{string(current), writtenOut} {
		for _, own := range []string{"consumers: [{name: c}]", "edition: 2027\nconsumers: [{name: c}]"} {
			dir := unpack(t, "-- project.yaml --\n"+packaged+"-- own.yaml --\n"+own)
			files, err := Reader{LookupEnv: environment}.Read([]string{dir})
			if err != nil || len(files.Warnings) > 0 {
				t.Errorf("reading %q beside %q gave %v and %v, want neither", own, packaged, files.Warnings, err)
			}
		}
	}
}
