package resource

// Destination is where one URL of a service leads.
type Destination struct {
	// Application is equal for URLs that are known to reach the same server, whichever services list them.
	Application string
	// BasePath precedes the path of each request. It is escaped, and has no trailing slash.
	BasePath string
}
