package caddymodule

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/moduletest"
)

func TestEach(t *testing.T) {
	path := writeTestFile(t, `import { describe, expect, test } from "dgate/test";
test.each([[1, 2, 3], [2, 2, 5]])("%i + %d = %s", async (a, b, sum) => expect(a + b).toBe(sum));
test.each(["%s $&", [1]])("%#/%$: %j is 100%% %s", (...args) => expect(args).toHaveLength(1));
test.each([{ user: { name: "$n" }, n: [1] }])("$# $user.name has $n for $5", ({ n }) => expect(n).toEqual([1]));
test.each`+"`\n a | b\n ${1} | ${1}\n ${2} | ${3}\n`"+`("$a is $b", ({ a, b }) => expect(a).toBe(b));
describe.each(["GET", "PUT"])("%s", (method) => test.each([""])("%s", () => expect(method).toBe("GET")));
test.skip.each([1])("skipped %s", () => expect(1).toBe(2));
test.each([[[]], ["ab"], [undefined]])("table %p is rejected", (table) => expect(() => test.each(table)).toThrow("at least one row"));
`)

	result := moduletest.Runner{Timeout: time.Minute}.Run(t.Context(), path)
	if result.Err != nil {
		t.Fatal(result.Err)
	}
	failed := map[string]bool{}
	for _, test := range result.Tests {
		failed[test.Name] = test.Err != nil
	}

	want := map[string]bool{
		"1 + 2 = 3": false, "2 + 2 = 5": true,
		`0/1: "%s $&" is 100% %s`: false, "1/2: [1] is 100% %s": false,
		"0 $n has [ 1 ] for $5": false,
		"1 is 1":                false, "2 is 3": true,
		`GET › ""`: false, `PUT › ""`: true,
		"skipped 1":            false,
		"table [] is rejected": false, "table 'ab' is rejected": false, "table undefined is rejected": false,
	}

	if diff := cmp.Diff(want, failed); diff != "" {
		t.Errorf("failed tests (-want +got):\n%s", diff)
	}
}
