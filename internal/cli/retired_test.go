package cli_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func TestRetiredFieldsAreIgnored(t *testing.T) {
	sh := newShell(t, nil)
	stored := state.Op{
		Key:  resource.Key{Kind: "namespace", Name: "shop"},
		Data: []byte(`{"name":"shop","denyByDefault":true,"strictPaths":true,"strictGuards":true}`),
	}
	if err := sh.store.(*changetest.Store).Apply(state.Command{Ops: []state.Op{stored}}).Err; err != nil {
		t.Fatal(err)
	}

	const shop = "namespaces: [{name: shop, denyByDefault: true"
	sh.applyText(t, shop+", strictPaths: true, strictGuards: true}]", "--strict", 0, "nothing to change")
	sh.applyText(t, shop+"}]", "--strict", 0, "nothing to change")
	sh.applyText(t, "routes: [{name: r, paths: [/], strictPaths: true}]", "", 1, "is not a field of route")

	for _, line := range []string{
		"namespace get shop",
		"export",
		"namespace create blog --safe-defaults strictPaths=true strictGuards=true",
		"namespace create --help",
	} {
		got := sh.run(t, line)
		text := got.Stdout + got.Stderr
		if !strings.Contains(text, "denyByDefault") || strings.Contains(text, "strictPaths") ||
			strings.Contains(text, "strictGuards") {
			t.Errorf("%s printed %+v, want the fields without the retired ones", line, got)
		}
	}
}
