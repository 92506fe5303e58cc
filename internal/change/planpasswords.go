package change

import (
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// addPasswordNotes sets [Planned.Notes] for the secrets whose hashes were copied from a Compose file, such as one with
// labels for Traefik. effects has an item for each of changes.
func addPasswordNotes(changes []Change, effects []Planned) {
	for i, c := range changes {
		secret, isSecret := c.Object.(*resource.Secret)
		if !isSecret || !password.HasDoubledDollars(secret.Data) {
			continue
		}

		effects[i].Notes = []string{fmt.Sprintf(
			"the secret %s has password hashes with $$, which is how a Compose file writes $; replace each $$ with $",
			secret.Name,
		)}
	}
}
