// Package statuspage serves the public status page configured by
// x-supervisor.status_page.
//
// It shows only what the compose file makes public: each service's display
// name, status, uptime and outages. It never reveals the names of hosts,
// containers or images, or addresses, versions or causes.
package statuspage
