package resource

import "strings"

// IsModelEntry reports whether a result of [ServiceUses] is an entry in the option models of the policy llm.
func (r Reference) IsModelEntry() bool { return strings.Contains(r.Field, "].llm.models.") }
