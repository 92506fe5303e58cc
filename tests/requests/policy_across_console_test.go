package requests

import (
	"encoding/json"
	"testing"

	"github.com/dop251/goja"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// consoleWriter writes a resource as a file, and as the command that makes it of what was before.
type consoleWriter func(t *testing.T, kind *resource.Kind, after, before any) (file, command string)

// newConsoleWriter runs the code of the console that does so.
func newConsoleWriter(t *testing.T) consoleWriter {
	t.Helper()
	built := api.Build(api.BuildOptions{
		Stdin: &api.StdinOptions{ResolveDir: "../../internal/console/app/forms", Contents: `
			import { resourceFile } from "./yaml.ts";
			import { saveCommand } from "./command.ts";
			import { written } from "./values.ts";
			globalThis.write = (text) => {
				const { kind, after, before } = JSON.parse(text);
				return [resourceFile(kind.plural, written(kind, after)), saveCommand(kind, after, before ?? undefined)];
			};`},
		Bundle: true, Target: api.ES2020, External: []string{"registry.json"},
	})
	if len(built.Errors) > 0 {
		t.Fatalf("bundling the console's forms failed: %v", built.Errors)
	}

	vm := goja.New()
	_, err := vm.RunString(
		"var Intl = { DateTimeFormat: Object }, require = Object;" + string(built.OutputFiles[0].Contents),
	)
	if err != nil {
		t.Fatal(err)
	}

	return func(t *testing.T, kind *resource.Kind, after, before any) (file, command string) {
		t.Helper()
		var all []fields
		for _, f := range kind.Fields {
			one := fields{
				"name":     f.Name,
				"type":     f.Type,
				"required": f.Required,
				"secret":   f.Secret,
				"toggle":   f.IsToggle,
			}
			if f.Default != "" {
				one["default"] = f.Default
			}
			all = append(all, one)
		}

		text, err := json.Marshal(fields{
			"kind":   fields{"name": kind.Name, "plural": kind.Plural, "keys": kind.KeyFields(), "fields": all},
			"after":  after,
			"before": before,
		})
		if err != nil {
			t.Fatal(err)
		}

		write, _ := goja.AssertFunction(vm.Get("write"))
		value, err := write(nil, vm.ToValue(string(text)))
		if err != nil {
			t.Fatal(err)
		}

		both := value.Export().([]any)
		return both[0].(string), both[1].(string)
	}
}
