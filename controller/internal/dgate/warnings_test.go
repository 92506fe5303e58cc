package dgate

import (
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

func TestLiteralHeadersGetNoWarning(t *testing.T) {
	route := translate.Key{Kind: "route", Name: "books"}
	source := object.Ref{Kind: "HTTPRoute", Name: "books"}
	p := &project{storedResources: map[translate.Key]*member{route: {source: source}}}

	p.addWarnings([]finding{
		{Rule: "placeholder-as-text", Resource: route, Message: "first"},
		{Rule: "guard-removed", Resource: route, Message: "second"},
	})

	want := []Warning{{Object: source, Message: "second [guard-removed]"}}
	if !slices.Equal(p.warnings, want) {
		t.Errorf("two findings became the warnings %v, want %v", p.warnings, want)
	}
}
