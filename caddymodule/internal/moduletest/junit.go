package moduletest

import (
	"encoding/xml"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// suites is the root element of a JUnit XML report.
type suites struct {
	XMLName xml.Name `xml:"testsuites"`
	Suites  []suite  `xml:"testsuite"`
}

type suite struct {
	Name     string     `xml:"name,attr"`
	Tests    int        `xml:"tests,attr"`
	Failures int        `xml:"failures,attr"`
	Skipped  int        `xml:"skipped,attr"`
	Time     seconds    `xml:"time,attr"`
	Cases    []testCase `xml:"testcase"`
}

type testCase struct {
	Name    string       `xml:"name,attr"`
	Class   string       `xml:"classname,attr"`
	File    string       `xml:"file,attr"`
	Time    seconds      `xml:"time,attr"`
	Failure *testFailure `xml:"failure"`
	Skipped *struct{}    `xml:"skipped"`
	Output  string       `xml:"system-out,omitempty"`
}

type testFailure struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

type seconds time.Duration

func (s seconds) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%.3f", time.Duration(s).Seconds()), nil
}

// WriteJUnit writes the results of the test files as JUnit XML to the file called name, replacing its content. An error
// outside any test is reported as one more failed test.
func WriteJUnit(name string, files []File) error {
	var all suites
	for _, f := range files {
		all.Suites = append(all.Suites, newSuite(f))
	}

	data, err := xml.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	//nolint:gosec // the umask is the user's
	return os.WriteFile(name, fmt.Appendf(nil, "%s%s\n", xml.Header, data), 0o666)
}

// newSuite converts the results of one test file.
func newSuite(f File) suite {
	tests := f.Tests
	if f.Err != nil {
		tests = append(slices.Clip(tests), Result{Name: "the file as a whole", Err: f.Err, Lines: f.Lines})
	}

	s := suite{Name: f.Path, Tests: len(tests), Time: seconds(f.Took)}
	for _, t := range tests {
		tc := testCase{Name: t.Name, Class: f.Path, File: f.Path, Time: seconds(t.Took)}
		switch {
		case t.Skipped:
			s.Skipped++
			tc.Skipped = new(struct{})
		case t.Err != nil:
			s.Failures++
			tc.Failure = newTestFailure(t.Err)
		}
		for _, logLine := range t.Lines {
			tc.Output += logLine.Text + "\n"
		}
		s.Cases = append(s.Cases, tc)
	}
	return s
}

func newTestFailure(err error) *testFailure {
	failure := &testFailure{Message: err.Error(), Text: err.Error()}
	if failures := js.Errors(err); len(failures) > 0 {
		failure.Message = failures[0].Message
		failure.Text += "\n" + failures[0].Stack
	}
	return failure
}
