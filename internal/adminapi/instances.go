package adminapi

// InstanceList is a named list of addresses, which services refer to in their field `instances`.
type InstanceList struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
}

// InstanceCounts is the effect of an update on a list of instances.
type InstanceCounts struct {
	Added   int `json:"added"`
	Removed int `json:"removed"`
	Total   int `json:"total"`
}
