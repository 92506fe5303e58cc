package resource

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestCanonicalJSON(t *testing.T) {
	for in, want := range map[string]string{
		` { "a" : [ 1.50 , -0 , 1E400 , true , null ] , "b" : { } , "c" : [ ] } `: `{"a":[1.50,-0,1E400,true,null],"b":{},"c":[]}`,
		`"\/ \u00e9 \u003c \u2028 \uD83D\uDE00 \u007f"`:                           "\"/ é < \u2028 😀 \u007f\"",
		`"\" \\ \b\f\n\r\t \u0022 \u005C \u0008 \u000b"`:                          `"\" \\ \b\f\n\r\t \" \\ \b \u000b"`,
		`"\uD83D x \uDE00\uD83D \ud83d\u0041"`:                                    `"\ud83d x \ude00\ud83d \ud83dA"`,
		`{"a":1,"b":{"x":1,"x":2},"\u0061":[3,4],"c":5}`:                          `{"a":[3,4],"b":{"x":2},"c":5}`,
		`{"a":1,"a":2}`: `{"a":2}`,
		`7`:             `7`,
	} {
		got := canonicalJSON([]byte(in))
		if string(got) != want {
			t.Errorf("%s: %s instead of %s", in, got, want)
		}
		if again := canonicalJSON(got); !bytes.Equal(again, got) {
			t.Errorf("%s: %s, and then %s", in, got, again)
		}
	}
}

// FuzzRespell: it means the same afterwards, is not longer, and has one spelling.
func FuzzRespell(f *testing.F) {
	f.Add([]byte(`{"a":[1,{"b":"\ud83d\ude00\/"}],"a":{}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if depthExceeds(data, maxDepth) || !json.Valid(data) {
			return
		}
		got := canonicalJSON(data)
		if len(got) > len(data) || !bytes.Equal(canonicalJSON(got), got) {
			t.Errorf("%q became %q", data, got)
		}
		if was, is := jsonWithSortedKeys(t, data), jsonWithSortedKeys(t, got); was != is {
			t.Errorf("%q is %s, %q is %s", data, was, got, is)
		}
	})
}

// jsonWithSortedKeys is a value with its keys in order.
func jsonWithSortedKeys(t *testing.T, data []byte) string {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	var value any
	if err := dec.Decode(&value); err != nil {
		t.Fatalf("%q: %v", data, err)
	}
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func BenchmarkRespell(b *testing.B) {
	data := []byte(
		`{"items":[` + string(bytes.Repeat([]byte(`{"id":12345,"name":"some \"body\""},`), 300)) + `{"id":1}]}`,
	)
	b.ReportAllocs()
	for b.Loop() {
		canonicalJSON(data)
	}
}
