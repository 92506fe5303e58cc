package resource

import (
	"encoding/json"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// StepModule is a module that a step runs.
type StepModule struct {
	Name string
	// Options are the JSON object behind ctx.options.
	Options json.RawMessage
	// Path leads from the step to the object with the members module and options, as in ".auth.any[1].authenticate".
	Path string
	// Authenticates is true if the step calls the hook authenticate, and no other.
	Authenticates bool
}

// Modules returns the modules that a step runs, in order: its own, or those of the policy authenticate, also as a
// method of auth.
func (s Step) Modules() (all []StepModule) {
	switch {
	case s.Module != "":
		return []StepModule{{Name: s.Module, Options: s.Options}}
	case s.Policy == policyinfo.Authenticate && !policyinfo.Replaced(s.Policy):
		return s.authenticator("")
	case s.Policy == "auth":
		var options struct{ Any json.RawMessage }
		_ = json.Unmarshal(s.Options, &options) // the policy reports invalid options
		for i, method := range readUse(options.Any) {
			if method.Policy == policyinfo.Authenticate {
				all = append(all, method.authenticator(index(".auth.any", i))...)
			}
		}
	}
	return all
}

// authenticator returns the module of an authenticate step, if it names one. The policy reports invalid options.
func (s Step) authenticator(path string) []StepModule {
	var given struct{ Module, Options json.RawMessage }
	_ = json.Unmarshal(s.Options, &given)
	m := StepModule{Path: path + "." + s.Policy, Authenticates: true}
	if json.Unmarshal(given.Module, &m.Name) != nil {
		m.Name = string(given.Module) // policies accept a number as a string
	}
	if m.Name == "" {
		return nil
	}
	m.Options, _ = stepOptions("", given.Options)
	return []StepModule{m}
}
