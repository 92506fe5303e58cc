package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Log returns what the processes of this Caddy have written so far.
func (c *Caddy) Log() string {
	text, err := os.ReadFile(c.logFile())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err.Error()
	}
	return string(text)
}

// AwaitLog waits until the log has a match for the expression.
func (c *Caddy) AwaitLog(expr string) error {
	re, err := regexp.Compile("(?m)" + expr)
	if err != nil {
		return err
	}
	return Await(func() error {
		if re.MatchString(c.Log()) {
			return nil
		}
		return fmt.Errorf("nothing in the log matches %q", expr)
	})
}

func (c *Caddy) logFile() string { return filepath.Join(c.Dir, "caddy.log") }

// tail returns the last lines of a log.
func tail(log string) string {
	const lines = 200
	all := strings.SplitAfter(log, "\n")
	if len(all) <= lines {
		return log
	}
	return "…\n" + strings.Join(all[len(all)-lines:], "")
}

// Raced tells whether a log has a data race but for those of Caddy 2.11.
func Raced(log string) bool {
	for _, report := range strings.Split(log, "WARNING: DATA RACE")[1:] {
		report, _, _ = strings.Cut(report, "==================")
		if !ofCaddy(report) {
			return true
		}
	}
	return false
}

// ofCaddy knows three races. Caddy copies its TLS app, which may still start, when a certificate has been loaded. And
// it logs how much of a request was read once its response is ready, while net/http's transport may still read the end.
// It also counts the bytes of a WebSocket's close frame while it counts those that it copies.
func ofCaddy(report string) bool {
	return strings.Contains(report, "caddytls.(*TLS).CaddyModule()") ||
		(strings.Contains(report, "reverseproxy.writeCloseControl()") &&
			strings.Contains(report, "caddyhttp.(*hijackedConn).ReadFrom()")) ||
		(strings.Contains(report, "caddyhttp.(*lengthReader).Read()") &&
			strings.Contains(report, "caddyhttp.(*Server).logRequest()"))
}
