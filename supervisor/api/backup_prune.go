package api

// BackupPrune is the body of POST /v1/backups/prune.
type BackupPrune struct {
	Service string `json:"service"`
	// Revision is Backups.Revision of the list that the operator has seen. The request
	// is rejected if another revision is active.
	Revision uint64 `json:"revision"`
	// BeforeDeploy also removes the expired backups that rollbacks with data need.
	BeforeDeploy bool `json:"before_deploy,omitempty"`
	// Missing also forgets the files that are missing or at a former S3 endpoint.
	Missing bool   `json:"missing,omitempty"`
	By      string `json:"by,omitempty"`
}
