// Package types has the TypeScript declarations for authors of modules. `dgate-cli types` prints them.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
package types

import _ "embed"

//go:generate sh -c "cd .. && go run ./internal/gen"

// Declarations is the file dgate.d.ts, whole.
//
//go:embed dgate.d.ts
var Declarations string

// Edition2027 has the declarations that are appended to [Declarations] in a project whose modules have edition 2027.
//
//go:embed edition2027.d.ts
var Edition2027 string
