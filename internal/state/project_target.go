package state

// DeployTarget selects the project of a deploy, dry run or rollback. The zero value is the main project.
type DeployTarget struct {
	Project string
	Options ProjectOptions
	// Restricted is set for a token that is limited to projects. Its compose files may use only
	// the keys that give no access to a host or to another project.
	Restricted bool
}
