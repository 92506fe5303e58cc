package resource

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSplitList(t *testing.T) {
	for name, tt := range map[string]struct {
		text string
		want []string
	}{
		"one word":                   {"a", []string{"a"}},
		"with spaces":                {" a , b,c ", []string{"a", "b", "c"}},
		"nothing between commas":     {"a,,b,", []string{"a", "", "b", ""}},
		"a comma in braces":          {"/a/{id:[0-9]{1,3}},/b/{id}", []string{"/a/{id:[0-9]{1,3}}", "/b/{id}"}},
		"a brace that is not closed": {"/a/{id,/b", []string{"/a/{id", "/b"}},
		"a brace that is not opened": {"a},b", []string{"a}", "b"}},
	} {
		if diff := cmp.Diff(tt.want, SplitList(tt.text)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
