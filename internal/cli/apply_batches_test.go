package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// An apply in several batches prints the index of each batch that changed something.
func TestApplyPrintsIndexOfEachBatch(t *testing.T) {
	mark.Bulky(t)
	mark.Long(t)
	if testing.Short() {
		t.Skip("takes seconds")
	}

	sh, _ := clusterShell(t)
	apply := func(first, last string) (indexes []string) {
		t.Helper()
		var file strings.Builder
		fmt.Fprintf(&file, "consumers:\n  - {name: first, plan: %s}\n", first)
		for i := range 10_000 {
			fmt.Fprintf(&file, "  - {name: c%d}\n", i)
		}

		fmt.Fprintf(&file, "  - {name: last, plan: %s}\n", last)
		if err := os.WriteFile(filepath.Join(sh.dir, "f.yaml"), []byte(file.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?m)^applied, at index (\d+)$`).FindAllStringSubmatch(
			sh.run(t, "apply -f FILES/f.yaml").Stdout, -1,
		) {
			indexes = append(indexes, m[1])
		}

		return indexes
	}

	both, one := apply("a", "a"), apply("b", "a")
	if len(both) != 2 || len(one) != 1 {
		t.Fatalf("indexes %v and %v, want two and one", both, one)
	}
	for _, index := range slices.Backward(append(both, one...)) {
		sh.mustRun(t, "revert "+index)
	}

	if got := sh.run(t, "consumer list"); got.Code != 0 || strings.Contains(got.Stdout, `"name"`) {
		t.Errorf("after the reverts: %.300s %s", got.Stdout, got.Stderr)
	}
}
