package js

import "testing"

// TestErrorsReportTheirColumn throws in every column of a line, and looks whether the error says so.
func TestErrorsReportTheirColumn(t *testing.T) {
	for _, indent := range []string{"", "  ", "\t", "let a = 1; ", "/* é */ "} {
		code := "export function requestHandler() {\n" + indent + "throw new Error('x') }"
		res := call(t, newTestEngine(), unhurried, ts(code))
		if res.err == nil {
			t.Errorf("a throw after %q returned %q, want an error", indent, res.value)
			continue
		}

		want := len([]rune(indent)) + len("throw ") + 1
		if res.err.Line != 2 || res.err.Column != want {
			t.Errorf("a throw after %q is reported as %v, want it at 2:%d", indent, res.err, want)
		}
	}
}
