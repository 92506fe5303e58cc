// Package event records what happens on a node apart from requests and changes of resources: starts and reloads, runs
// of jobs, and dependencies or background tasks that begin to fail or recover.
//
// log.go keeps the events, tasks.go decides when a task is failing or has recovered, warnings.go suppresses repeated
// warnings, runs.go keeps the runs of jobs, and watch.go turns log entries into events.
package event

import (
	"regexp"
	"strings"
	"time"
)

// Type says what has happened.
type Type string

// The types of events.
const (
	Changed   Type = "changed"   // a start, a reload, or new addresses of upstreams
	Failing   Type = "failing"   // a task has begun to fail
	Recovered Type = "recovered" // it works again
	Warning   Type = "warning"   // a problem whose end cannot be observed
)

// Subject is what an event is about.
type Subject struct {
	// Namespace is empty for the node's own tasks, and for the directives of sites.
	Namespace string `json:"namespace,omitempty"`
	// Task is the kind of work or dependency, such as "job" or "upstream".
	Task string `json:"task"`
	// Name distinguishes the tasks of one kind.
	Name string `json:"name,omitempty"`
}

// Event is an entry of a [Log].
type Event struct {
	Time time.Time `json:"time"`
	Type Type      `json:"type"`
	Subject
	Message string `json:"message,omitempty"`
	// Node is the name of the node. It is set when the events of a cluster are merged.
	Node string `json:"node"`
}

// String describes the event in one line.
func (e Event) String() string {
	where := " on " + e.Node
	if e.Namespace != "" {
		where += " in " + e.Namespace
	}
	return e.Time.Format(time.RFC3339) + where + ": " + e.Summary()
}

// Summary describes the event in one line, without its time, namespace and node.
func (e Event) Summary() string {
	text := strings.TrimSpace(e.Task + " " + e.Name)
	if e.Type == Failing || e.Type == Recovered {
		text += " " + string(e.Type)
	}
	if e.Message != "" {
		text += ": " + e.Message
	}
	return text
}

func newEvent(at time.Time, t Type, s Subject, message string) Event {
	s.Name = sanitize(s.Name)
	return Event{Time: at.UTC(), Type: t, Subject: s, Message: sanitize(message)}
}

// maxTextBytes bounds a name or a message, in bytes.
const maxTextBytes = 512

// urlSecrets matches a URL from its "://". The group excludes the user information and the query.
var urlSecrets = regexp.MustCompile(`://(?:[^\s/]*@)?([^\s"?]*)[^\s"]*`)

// sanitize removes the parts of URLs that may hold credentials, and truncates the string.
func sanitize(text string) string {
	text = urlSecrets.ReplaceAllString(text, "://$1")
	if len(text) > maxTextBytes {
		text = text[:maxTextBytes] + "…"
	}
	return strings.ToValidUTF8(text, "")
}
