package resource

import "strings"

// IsLLMModelEntry reports whether a result of [ServiceReferences] is an entry in the option models of the policy llm.
func (r Reference) IsLLMModelEntry() bool { return strings.Contains(r.Field, "].llm.models.") }
