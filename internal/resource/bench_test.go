package resource

import (
	"strings"
	"testing"
)

func BenchmarkCheck(b *testing.B) {
	c := collection(
		`{"type":"object","required":["items"],"properties":{"items":{"type":"array","items":{"type":"object","required":["id"],"properties":{"id":{"type":"integer"},"name":{"type":"string","pattern":"^[a-z ]+$"}}}}}}`,
	)
	for name, items := range map[string]int{"small": 1, "10 KB": 300} {
		doc := document(`{"items":[` + strings.Repeat(`{"id":12345,"name":"some body"},`, items) + `{"id":1}]}`)
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := c.CheckDocument(doc); err != nil {
					b.Fatal(err)
				}
			}
		})
	}

	b.Run("compile", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := compileSchema(c.Schema, false, false); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkNewDocument measures the checks that each written document passes, apart from its schema.
func BenchmarkNewDocument(b *testing.B) {
	key := Key{Kind: "document", Namespace: "n", Name: "c/1"}
	for name, items := range map[string]int{"small": 1, "10 KB": 300} {
		data := []byte(`{"items":[` + strings.Repeat(`{"id":12345,"name":"some body"},`, items) + `{"id":1}]}`)
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				doc, err := NewDocument(key, data)
				if err != nil {
					b.Fatal(err)
				}
				if err := doc.Validate(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
