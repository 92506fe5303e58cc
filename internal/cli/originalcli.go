package cli

import (
	"maps"
	"path/filepath"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// echoedDefaults has the fields, with their JSON values, that the original CLI printed after a create even if they were
// not given. A kind that is not listed prints only the given fields and its namespace.
var echoedDefaults = map[string]map[string]string{
	"route":  {"preserveHost": "false", "stripPath": "false"},
	"domain": {"priority": "0", "cert": `""`, "key": `""`},
}

// createOutput returns the output of create: the input as the original CLI printed it, without secrets and source code.
// A terminal gets the actual namespace instead of an empty one.
func (in *input) createOutput(terminal bool) []byte {
	output := &input{kind: in.kind, fieldValues: maps.Clone(in.fieldValues)}
	for _, f := range in.kind.Fields {
		if f.Secret && in.stringValue(f.Name) != "" {
			output.fieldValues[f.Name] = display.JSONString(resource.Redacted)
		}
	}

	if f := display.SourceField(in.kind); f != nil {
		delete(output.fieldValues, f.Name)
	}

	// fallbacks has JSON values for the fields that were not given.
	fallbacks := map[string]string{}
	if in.kind.Scope != resource.Global {
		fallbacks["namespace"] = `""`
		if terminal {
			fallbacks["namespace"] = string(display.JSONString(in.key().Namespace))
		}
	}
	maps.Copy(fallbacks, echoedDefaults[in.kind.Name])
	return output.objectWithFallbacks(fallbacks)
}

// extensionRules has, by kind, a field whose value follows from the extension of the file that another field is read
// from.
var extensionRules = map[string]struct {
	from        string // the field that is read from a file
	field       string // the field that is deduced
	byExtension map[string]string
}{
	"module": {from: "payload", field: "moduleType", byExtension: map[string]string{
		".js": resource.JavaScript, ".mjs": resource.JavaScript, ".cjs": resource.JavaScript,
	}},
}

// setFieldFromFileExtension sets a field listed in [extensionRules] from the extension of the file that p names, unless
// the user has set it.
func setFieldFromFileExtension(in *input, p keyValuePair) {
	rule, ok := extensionRules[in.kind.Name]
	isSourceFile := ok && p.key == rule.from && p.op == asFile
	if !isSourceFile || in.fieldValues[rule.field] != nil {
		return
	}

	extension := strings.ToLower(filepath.Ext(p.value))
	if in.npmBundled {
		extension = ".js" // bundling produces JavaScript, also from TypeScript
	}
	if value, ok := rule.byExtension[extension]; ok {
		in.fieldValues[rule.field] = display.JSONString(value)
	}
}
