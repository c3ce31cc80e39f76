package deploy

// These names are for the tests that run the entire command line, and so cannot be in this package.

type BuildOptions = buildOptions

var BuildAll = buildAll
