package js

import (
	"testing"
	"time"
	_ "time/tzdata" // for machines without a zone database

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
)

func TestDateClass(t *testing.T) {
	evalAll(t, map[string][2]string{
		"strings": {
			`return [new Date("1618740000"), Date.parse("2021-04-32"), new Date(new String("2021-108"))].map(Number)`,
			"NaN,NaN,NaN",
		},
		"values": {
			`return [5, new Date(6), { valueOf: () => 7 }, ["1970-01-01"], null, undefined].map((v) => +new Date(v))`,
			"5,6,7,0,0,NaN",
		},
		"class": {
			`return [typeof Date(), Date.name, Date.length, new Date().constructor === Date, Object.keys(Date).length]`,
			"string,Date,7,true,0",
		},
		"called in a constructor": {
			`return new (class { s = typeof Date(); constructor() { this.s += typeof Date() } })().s`, "stringstring",
		},
		"subclass": {
			`class D extends Date { #n = 1; n() { return this.#n } } const d = new D(5); return [+d, d.n(), d instanceof Date]`,
			"5,1,true",
		},
	})
}

func TestDateAroundOffsetChange(t *testing.T) {
	zone, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}

	date := exportOfBuiltin(builtin.Global{Name: "Date", New: builtin.NewDate(zone)})
	engine := NewEngine(Options{Hooks: testHooks, Globals: []Global{date}})
	res := call(t, engine, unhurried, ts(`export function requestHandler() {
		const set = new Date(2021, 2, 14), moved = new Date(2021, 2, 13, 2, 30), unset = new Date(NaN);
		set.setHours(2, 30); moved.setDate(14); unset.setFullYear(2021);
		return [new Date(2021, 2, 14, 2, 30), set, moved, new Date(2021, 10, 7, 1, 30), unset].map((d) => d.toISOString().slice(5, 16));
	}`))
	if want := "03-14T07:30,03-14T07:30,03-14T07:30,11-07T05:30,01-01T05:00"; res.err != nil || res.value != want {
		t.Errorf("got %s (%v), want %s", res.value, res.err, want)
	}
}
