package operate

// The subset of Grafana's dashboard import format that is needed here.
type (
	board struct {
		UID           string         `json:"uid"`
		Title         string         `json:"title"`
		Tags          []string       `json:"tags"`
		SchemaVersion int            `json:"schemaVersion"`
		Refresh       string         `json:"refresh"`
		Time          map[string]any `json:"time"`
		Templating    map[string]any `json:"templating"`
		Panels        []panel        `json:"panels"`
	}
	panel struct {
		ID          int            `json:"id"`
		Type        string         `json:"type"`
		Title       string         `json:"title"`
		Datasource  map[string]any `json:"datasource"`
		GridPos     map[string]int `json:"gridPos"`
		FieldConfig map[string]any `json:"fieldConfig"`
		Options     map[string]any `json:"options"`
		Targets     []target       `json:"targets"`
	}
	target struct {
		RefID  string `json:"refId"`
		Expr   string `json:"expr"`
		Legend string `json:"legendFormat"`
	}
)

// graph defines a panel. Each line is a query and its legend.
type graph struct {
	title, unit string
	lines       [][2]string
}

// ofCluster returns a query that counts a cluster metric once although every host serves
// it. It ignores hosts without a leader, whose state may be stale.
func ofCluster(query string) string {
	return "max without (instance) (" + query + " unless on (instance) supervisord_raft_has_leader == 0)"
}

// graphs returns the panels in order, two per row. $service is the dashboard's
// service selector.
func graphs() []graph {
	return []graph{
		{"Requests by status", "reqps", [][2]string{
			{`sum by (service, code) (rate(supervisord_requests_total{service=~"$service"}[1m]))`, "{{service}} {{code}}"},
		}},
		{"Response time", "s", [][2]string{
			{`histogram_quantile(0.5, sum by (service, le) (rate(supervisord_request_duration_seconds_bucket{service=~"$service"}[1m])))`, "{{service}} p50"},
			{`histogram_quantile(0.95, sum by (service, le) (rate(supervisord_request_duration_seconds_bucket{service=~"$service"}[1m])))`, "{{service}} p95"},
		}},
		{"Instances", "short", [][2]string{
			{ofCluster(`supervisord_service_serving_instances{service=~"$service"}`), "{{service}} serving"},
			{ofCluster(`supervisord_service_desired_instances{service=~"$service"}`), "{{service}} desired"},
		}},
		{"Scale events", "short", [][2]string{
			{ofCluster(`increase(supervisord_scale_events_total{service=~"$service"}[5m])`), "{{service}} {{direction}}"},
		}},
		{"Service CPU", "percentunit", [][2]string{
			{ofCluster(`supervisord_service_cpu_utilization_ratio{service=~"$service"}`), "{{service}}"},
		}},
		{"Service memory", "percentunit", [][2]string{
			{ofCluster(`supervisord_service_memory_utilization_ratio{service=~"$service"}`), "{{service}}"},
		}},
		{"Host CPU", "percentunit", [][2]string{{`supervisord_host_cpu_utilization_ratio`, "{{host}}"}}},
		{"Host memory and disk", "percentunit", [][2]string{
			{`supervisord_host_memory_used_bytes / on (host) max by (host) (supervisord_host_memory_bytes)`, "{{host}} memory"},
			{`supervisord_host_disk_used_bytes / supervisord_host_disk_bytes`, "{{host}} disk"},
		}},
		{"Host network", "Bps", [][2]string{
			{`rate(supervisord_host_network_receive_bytes_total[1m])`, "{{host}} received"},
			{`rate(supervisord_host_network_transmit_bytes_total[1m])`, "{{host}} sent"},
		}},
		{"Pressure stall time", "percentunit", [][2]string{
			{`rate(supervisord_host_pressure_waiting_seconds_total[1m])`, "{{host}} {{resource}}"},
		}},
		{"Problems", "short", [][2]string{{`max by (key, subject) (supervisord_problem{severity=~"error|warning"})`, "{{subject}}: {{key}}"}}},
		{"Releases and failures", "short", [][2]string{
			{ofCluster(`increase(supervisord_releases_total[1h])`), "release {{result}}"},
			{ofCluster(`increase(supervisord_instance_failures_total{service=~"$service"}[1h])`), "{{service}} failures"},
		}},
		{"Age of the last verified backup", "s", [][2]string{
			{"time() - " + ofCluster(`supervisord_backup_known_to_restore_timestamp_seconds`), "{{service}}"},
		}},
	}
}

func newBoard() board {
	source := map[string]any{"type": "prometheus", "uid": "${datasource}"}
	b := board{
		UID: "supervisord", Title: "supervisord", Tags: []string{"supervisord"}, SchemaVersion: 39, Refresh: "10s",
		Time: map[string]any{"from": "now-6h", "to": "now"},
		Templating: map[string]any{"list": []map[string]any{
			{"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Data source"},
			{
				"name": "service", "type": "query", "label": "Service", "datasource": source, "refresh": 2, "sort": 1,
				"query": "label_values(supervisord_service_desired_instances, service)", "multi": true, "includeAll": true, "allValue": ".*",
				"current": map[string]any{"text": "All", "value": "$__all"},
			},
		}},
	}
	const width, height = 12, 8
	for n, g := range graphs() {
		p := panel{
			ID: n + 1, Type: "timeseries", Title: g.title, Datasource: source,
			GridPos:     map[string]int{"x": n % 2 * width, "y": n / 2 * height, "w": width, "h": height},
			FieldConfig: map[string]any{"defaults": map[string]any{"unit": g.unit, "min": 0}, "overrides": []any{}},
			Options:     map[string]any{"tooltip": map[string]any{"mode": "multi", "sort": "desc"}},
		}
		for i, line := range g.lines {
			p.Targets = append(p.Targets, target{RefID: string(rune('A' + i)), Expr: line[0], Legend: line[1]})
		}
		b.Panels = append(b.Panels, p)
	}
	return b
}
