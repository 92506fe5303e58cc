package resource

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

func FuzzDecodeInstance(f *testing.F) {
	for _, text := range []string{
		` {"a": [1, -0, 1.50, 1e999, 12345678901234567890123], "b": {}, "c": [], "d": [null, true, false]} `,
		`{"a": {"x": 1}, "\u0061": {"y": 2}}`, `["\ud800", "\ud83d\ude00", "é\n"]`, "{\"\xff\": \"\xc3\"}",
		``, `null`, `1 2`, `{} x`, `[1,]`, `[1}`, `{"a"}`, `{"a":}`, `{1: 2}`, `[`, `]`, `01`, `[1] ,`,
		strings.Repeat("[", 10001) + strings.Repeat("]", 10001),
	} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		got, gotErr := decodeInstance([]byte(text))
		want, wantErr := jsonschema.UnmarshalJSON(strings.NewReader(text))
		if !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
			t.Errorf("%.200q: got %#v, %v, want %#v, %v", text, got, gotErr, want, wantErr)
		}
	})
}
