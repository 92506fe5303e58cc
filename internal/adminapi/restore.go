package adminapi

// Dropped is the response to a restore that leaves out what the node cannot decrypt.
type Dropped struct {
	// Dropped describes each secret, domain certificate and file of the certificate storage that is left out.
	Dropped []string `json:"dropped,omitempty"`
}
