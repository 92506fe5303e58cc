package resource

import "testing"

// TestIncrement: what is around a number stays as it is stored, whatever that looks like.
func TestIncrement(t *testing.T) {
	tests := map[string]struct {
		data, want string // the error, if it is no object
		by         Increment
	}{
		"none yet":           {`{}`, `{"n":1}`, Increment{"n": 1}},
		"after others":       {`{"a":{"n":5}}`, `{"a":{"n":5},"n":-2}`, Increment{"n": -2}},
		"between others":     {`{"a":1.50,"n":9,"b":["n",7]}`, `{"a":1.50,"n":10,"b":["n",7]}`, Increment{"n": 1}},
		"spelled otherwise":  {`{ "\u006e" : 1 , "b":2 }`, `{ "\u006e" : 4 , "b":2 }`, Increment{"n": 3}},
		"several":            {`{"b":1}`, `{"b":3,"a":1,"c":0}`, Increment{"a": 1, "b": 2, "c": 0}},
		"a name with quotes": {`{}`, `{"a\"<":1}`, Increment{`a"<`: 1}},
		"a line separator":   {`{}`, `{"\u2028":1}`, Increment{"\u2028": 1}},
		"the last of two":    {`{"n":1,"n":5}`, `{"n":1,"n":6}`, Increment{"n": 1}},
		"a half":             {`{"n":0.5}`, "data.n must be an integer to be incremented", Increment{"n": 1}},
		"null":               {`{"n":null}`, "data.n must be an integer to be incremented", Increment{"n": 1}},
		"no object":          {`7`, "data must be an object to increment its fields", Increment{"n": 1}},
		"below all":          {`{"n":-9007199254740991}`, "data.n would exceed 9007199254740991", Increment{"n": -1}},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			const before, after = `{"id":"data","data":`, `,"expiresAt":"2030-12-31T00:00:00Z"}`
			got, err := tt.by.AddTo([]byte(before + tt.data + after))
			if err != nil {
				if err.Error() != tt.want {
					t.Errorf("error %v, want %s", err, tt.want)
				}
				return
			}
			if string(got) != before+tt.want+after {
				t.Errorf("got  %s\nwant %s", got, before+tt.want+after)
			}
		})
	}
}
