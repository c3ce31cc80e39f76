package sim

// knownDefects maps the invariants that open defects violate to the reason. Their violations
// are counted, and fail no test.
func knownDefects() map[string]string {
	return map[string]string{}
}
