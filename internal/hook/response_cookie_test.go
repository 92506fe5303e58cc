package hook

import (
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSetCookiesOf(t *testing.T) {
	var got [][3]string
	for _, c := range setCookiesOf(http.Header{
		"Set-Cookie": {`a={"x":1}; Path=/p`, `b[0] = é\ `, `c="q"`, "d=", "no pair", "=x"},
	}) {
		got = append(got, [3]string{c.Name, c.Value, c.Path})
	}
	if diff := cmp.Diff([][3]string{{"a", `{"x":1}`, "/p"}, {"b[0]", `é\`}, {"c", "q"}, {"d"}}, got); diff != "" {
		t.Errorf("cookies (-want +got):\n%s", diff)
	}
}
