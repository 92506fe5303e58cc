package resource

import "testing"

func TestWarnsOfJoinedEntries(t *testing.T) {
	for path, want := range map[string]int{
		"/people, /people/{id}": 1, "/a,/b": 1, "/a /b": 1, "/a; /b": 1, "/{id},/b": 1,
		"/a,b": 0, "/{x},{y}/b": 0, "/a b/c": 0, "/{id:[0-9]{1,}}/b": 0,
	} {
		if got := (&Route{Service: "s", Paths: []string{path}}).Warnings(); len(got) != want {
			t.Errorf("%s: %q", path, got)
		}
	}
	for url, want := range map[string]int{"http://a,http://b": 1, "http://a/v1, https://b/v1": 1, "http://a/x,y": 0, "http://a/?to=http://b": 0} {
		if got := (&Service{URLs: []string{url}}).Warnings(); len(got) != want {
			t.Errorf("%s: %q", url, got)
		}
	}
}
