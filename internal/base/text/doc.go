// Package text cleans, quotes and decodes text that comes from people, containers and databases.
package text
