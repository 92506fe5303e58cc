package lint

import "strings"

// LLMModels returns the warnings about the names in the option models of the policy llm.
func LLMModels(names []string) (f Findings) {
	for _, name := range names {
		f.addIf(strings.ContainsAny(name, "*,"), literalValue, "models",
			"compares the model with %q literally: list each name, or remove models to allow any", name)
	}
	return f
}
