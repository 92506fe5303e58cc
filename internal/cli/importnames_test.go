package cli_test

import "testing"

// The APIs have the same title and operation IDs, as generated ones do.
func TestImportProjectsShareNames(t *testing.T) {
	t.Parallel()
	const paths = "/health: {get: {operationId: health}}, /items: {get: {}}"
	for _, first := range []string{" --project orders", ""} {
		sh := newShell(t, map[string]string{
			"orders.yml": apiFile("api", "http://a/orders", paths),
			"users.yml":  apiFile("api", "http://b/users", paths),
		})

		const users = "import FILES/users.yml --preflight --project "
		sh.mustRun(t, "import FILES/orders.yml --preflight"+first)
		sh.expectOutput(
			t,
			users+"users",
			0,
			"+ route default/users-health",
			"+ service default/users-api",
			"0 to change",
		)
		sh.expectOutput(t, users+"users", 0, "nothing to change")
		sh.expectOutput(t, users+"people", 1)
		sh.expectOutput(t, users+"people --adopt --strict", 0, "0 to create", "0 to delete")
		sh.expectOutput(t, users+"people", 0, "nothing to change")
		sh.expectOutput(t, "import FILES/orders.yml --preflight"+first, 0, "nothing to change")
	}
}
