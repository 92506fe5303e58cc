package policy

import (
	"maps"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func TestPluginKeepsItsName(t *testing.T) {
	names := []string{
		policyinfo.Authenticate, "basic-auth", "concurrency", "grpc-web", "headers", "idempotency", "redirect",
		"websocket",
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) { checkPluginKeepsName(t, name) })
	}
}

func checkPluginKeepsName(t *testing.T, name string) {
	before := maps.Clone(registry)
	t.Cleanup(func() { registry = before })
	plugin := Spec{Name: name, Help: "plugin", New: func(*Env) Handler { return new(namesake) }}
	builtin := Spec{Name: plugin.Name, New: plugin.New, Builtin: true}

	for _, order := range [][2]Spec{{plugin, builtin}, {builtin, plugin}} {
		delete(registry, plugin.Name)
		Register(order[0])
		Register(order[1])
		if got, _ := Lookup(plugin.Name); got.Help != plugin.Help || !policyinfo.IsReplacedByPlugin(name) {
			t.Error("the built-in policy has replaced the plugin")
		}
		if got := (resource.Step{Policy: plugin.Name, Options: []byte(`{"module":"pam"}`)}).Modules(); got != nil {
			t.Errorf("an option of the plugin names the modules %v", got)
		}
	}
}

type namesake struct {
	Handler `json:"-"`
}
