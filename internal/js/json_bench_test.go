package js

import (
	"fmt"
	"strings"
	"testing"
)

// pageOf returns a page of a list, of about size bytes. An item has 250 bytes.
func pageOf(size int) string {
	var items []string
	for i := range max(size/250, 1) {
		items = append(items, fmt.Sprintf(
			`{"id":%d,"sku":"%016x","name":"Green tea no. %d","price":%d.25,"count":%d,"active":true,"coupon":null,`+
				`"created":"2025-03-%02dT10:00:00Z","tags":["tea","sale"],"seller":{"id":%d,"city":%q},"note":"Picked by hand in spring"}`,
			1000+i, uint64(i+1)*0x9e3779b97f4a7c15, i*7%999, i%200, i%9, 1+i%28, i*31%9999,
			[]string{"Oslo", "Lisbon", "Zürich"}[i%3],
		))
	}
	return `{"message":"hello","page":1,"items":[` + strings.Join(items, ",") + `]}`
}

// BenchmarkChangeJSON parses a body, changes it and writes it.
func BenchmarkChangeJSON(b *testing.B) {
	for _, work := range [][2]string{
		{"field", `b => (b.message = "changed", b)`},
		{
			"map",
			`b => (b.items = b.items.map(i => ({ id: i.id, name: i.name, total: i.price * i.count, tags: i.tags, city: i.seller.city })), b)`,
		},
		{"redact", `b => b.items.map(({ sku, ...item }) => item)`},
		{"sum", `b => b.items.reduce((sum, i) => sum + i.price * i.count, 0)`},
		{"sort", `b => b.items.sort((x, y) => x.price - y.price)`},
		{"filter", `b => b.items.filter(i => i.active && i.price > 40)`},
		{"pattern", `b => b.items.map(({ id, name, price }) => ({ id, name, cents: Math.round(price * 100) }))`},
		{"loop", `b => { for (const i of b.items) { delete i.sku; i.total = i.price * i.count } return b }`},
		{"reparse", `b => JSON.parse(JSON.stringify(b))`},
		{"spread", `b => ({ ...b, items: b.items.map(i => ({ ...i, seen: true })) })`},
	} {
		for _, kb := range []int{2, 10, 200} {
			b.Run(fmt.Sprintf("%s/%dKB", work[0], kb), func(b *testing.B) {
				vm, change := compiledChange(b, work[1])
				data := []byte(pageOf(kb << 10))
				b.ReportAllocs()
				began := cpuTime()
				for b.Loop() {
					if _, err := vm.Stringify(must(change(nil, must(vm.ParseJSON(data))))); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64((cpuTime()-began).Microseconds())/float64(b.N), "cpu-µs/op")
			})
		}
	}
}
