// Package deploy has the commands that write, check, deploy and roll back a project.
// up shares deploy*.go with deploy, and canary.go also has promote and abort.
package deploy
