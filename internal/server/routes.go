package server

import (
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/server/ui"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) healthRoutes() []route {
	return []route{
		{pattern: "GET /health", needs: needsNothing, scope: scopeCluster,
			summary:  "Check that the daemon is alive; 503 while it is starting or stalled",
			response: api.Liveness{}, unhealthy: true, serve: s.liveness},
		{pattern: "GET /admin/monitoring/health", needs: needsView, scope: scopeList,
			summary:  "Get the health of this host and its dependencies; 503 if unhealthy or unknown",
			response: api.Monitoring{}, unhealthy: true, serve: s.monitoring},
		{pattern: "GET /admin/monitoring/health/history", needs: needsView, scope: scopeList,
			summary:  "List this host's recent health reports",
			response: api.MonitoringHistory{}, answer: s.monitoringHistory},
		{pattern: "GET /admin/monitoring/system/metrics", needs: needsView, scope: scopeCluster,
			summary:  "Get the resource usage of this host and the instances",
			response: api.SystemMetrics{}, answer: s.systemMetrics},
		{pattern: "GET /metrics", needs: needsView, scope: scopeCluster, summary: "Get this host's Prometheus metrics",
			produces: exchange.MediaText, serve: func(w http.ResponseWriter, r *http.Request) { s.metrics.ServeHTTP(w, r) }},
		{pattern: "GET /metrics/cluster", needs: needsView, scope: scopeCluster,
			summary:  "Get the cluster's Prometheus metrics",
			produces: exchange.MediaText, serve: func(w http.ResponseWriter, r *http.Request) { s.cluster.ServeHTTP(w, r) }},
	}
}

func (s *server) statusRoutes() []route {
	return []route{
		{pattern: "GET /v1/status", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "Get an overview of the cluster",
			response: api.Status{}, answer: s.status},
		{pattern: "GET /v1/services", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "List services",
			response: api.Services{}, answer: s.services},
		{pattern: "GET /v1/services/{name}", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "Get a service",
			response: api.ServiceDetail{}, answer: s.service},
		{pattern: "GET /v1/instances", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "List instances",
			response: api.Instances{}, answer: s.instances},
		{pattern: "GET /v1/instances/{name}", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "Get an instance by name or ID",
			response: api.Instance{}, answer: s.instance},
		{pattern: "GET /v1/databases", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "List monitored databases",
			response: api.Databases{}, answer: s.databasesHandler()},
	}
}

func timeRange() []param {
	return []param{
		{"from", paramTime, "Start of the range. The default is one hour before its end"},
		{"to", paramTime, "End of the range. The default is the current time"},
	}
}

func (s *server) historyRoutes() []route {
	recorded := series.Endpoint{Backend: s.backend, Current: func() (state.Cluster, <-chan struct{}) { return s.backend.Current() }, Now: s.Now}.Routes()
	return []route{
		{pattern: "GET /v1/decisions", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "List the latest scaling decision of each service",
			response: api.Decisions{}, answer: s.decisions},
		{pattern: "GET /v1/decisions/{service}", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "Get a service's latest scaling decision",
			response: api.Explanation{}, answer: s.decision},
		{pattern: "GET /v1/decisions/{service}/at", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "Get a recorded scaling decision",
			query:    []param{{"time", paramTime, "When the decision was active. The default is the current time"}},
			response: series.Past{}, answer: recorded["GET /v1/decisions/{service}/at"]},
		{pattern: "GET /v1/decisions/{service}/replay", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary: "Recompute recorded scaling decisions",
			query:   timeRange(), response: exchange.Replayed{}, answer: recorded["GET /v1/decisions/{service}/replay"]},
		{pattern: "GET /v1/decisions/{service}/preview", needs: needsRead, scope: scopeProject, projectToken: needsRead,
			summary: "Simulate other scaling settings on the recorded load",
			query:   append(timeRange(), scalingParams()...), response: series.Preview{}, answer: recorded["GET /v1/decisions/{service}/preview"]},
		{pattern: "POST /v1/services/{name}/autoscale", needs: needsAdmin, scope: scopeProject,
			summary: "Change a service's scaling bounds or thresholds in the compose file",
			request: autoscaleEdit{}, response: api.Deployed{}, answer: s.editAutoscale},
		{pattern: "GET /v1/instances/{name}/history", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary: "Get an instance's recent usage",
			query:   timeRange(), response: api.InstanceHistory{}, answer: s.instanceHistory},
		{pattern: "GET /v1/series", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary: "Query time series",
			query: append(timeRange(),
				param{"step", paramString, "Duration of one point, such as 10s. The default yields up to 360 points"},
				param{"metric", paramString, "Comma-separated metric names. The default is all"},
				param{"service", paramString, "Comma-separated service names. The default is all, unless instance or host is set"},
				param{"instance", paramString, "Comma-separated instance names"},
				param{"host", paramString, "Comma-separated host names"},
			),
			response: series.Answer{}, answer: withoutHostSeries(recorded["GET /v1/series"])},
	}
}

func (s *server) streamRoutes() []route {
	after := param{"after", paramInt, "Start after the event with this sequence number"}
	logs := []param{
		{"follow", paramBool, "Continue with new lines"},
		{"since", paramTime, "Omit earlier lines"},
		{"until", paramTime, "Omit later lines. Cannot be combined with follow or tail"},
		{"instance", paramString, "Comma-separated instance names, or host names for nginx's log"},
		{"grep", paramString, "Regular expression (RE2) that lines must match"},
		{"level", paramString, "Minimum level: debug, info, warn, error or fatal"},
		{"limit", paramInt, "Number of existing lines from the end, after filtering. At most 5000"},
		{"format", paramString, "text (the default), or json for one object per line"},
		{"tail", paramInt, "Number of lines from the end of each log"},
		{"timestamps", paramBool, "Prefix each line with its time"},
		{"nginx", paramBool, "Return nginx's log instead of the containers' logs"},
		{"alive", paramBool, "Send an empty line periodically, so that proxies keep the stream open"},
	}
	return []route{
		{pattern: "GET /v1/events", needs: needsView, scope: scopeEvents, projectToken: needsRead,
			summary:  "List events",
			query:    append([]param{after, {"limit", paramInt, "Maximum number of events. The default is 100"}}, eventFilterParams()...),
			response: api.Events{}, answer: s.events},
		{pattern: "GET /v1/events/stream", needs: needsView, scope: scopeEvents, projectToken: needsRead,
			summary: "Follow events",
			query:   []param{after}, produces: exchange.MediaEvents, response: state.Event{}, serve: s.stream},
		{pattern: "GET /v1/logs", needs: needsRead, scope: scopeList, projectToken: needsRead,
			summary: "Read the logs of all services",
			query:   logs, produces: exchange.MediaText, serve: s.logs},
		{pattern: "GET /v1/logs/{service}", needs: needsRead, scope: scopeProject, projectToken: needsRead,
			summary: "Read a service's logs",
			query:   logs, produces: exchange.MediaText, serve: s.logs},
		{pattern: "GET /v1/services/{name}/top", needs: needsRead, scope: scopeProject, projectToken: needsRead,
			summary: "Rank a service's requests of the last five minutes by instance time",
			query:   []param{{"by", paramString, "Group by route (the default), agent or client"}}, response: api.Top{}, answer: s.top},
	}
}

func (s *server) releaseRoutes() []route {
	return []route{
		{pattern: "POST /v1/deploy", needs: needsDeploy, scope: scopeNew, projectToken: needsDeploy,
			summary: "Deploy images, or with the admin role or a project token a compose file",
			query:   projectOptionParams(), request: api.Deploy{}, response: api.Deployed{}, answer: s.deploy},
		{pattern: "GET /v1/pulls", needs: needsRead, scope: scopeNew, projectToken: needsRead,
			summary:  "List image pulls in progress",
			response: api.Pulls{}, answer: s.pulls},
		{pattern: "GET /v1/revisions", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "List revisions",
			response: api.Releases{}, answer: s.releases},
		{pattern: "GET /v1/revisions/{revision}", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary:  "Get a revision with its compose file",
			response: api.Release{}, verbatim: true, answer: s.oneRelease},
		{pattern: "POST /v1/rollback", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Roll back to an earlier revision",
			request: api.Rollback{}, response: api.Deployed{}, answer: s.rollback},
		{pattern: "GET /v1/rollback/plan", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Get the revision and the backups that a rollback would restore",
			query:   rollbackPlanParams(), response: api.RollbackPlan{}, answer: s.rollbackPlan},
		{pattern: "GET /v1/canary", needs: needsView, scope: scopeMain, summary: "Get the current or most recent canary",
			response: api.Canary{}, answer: s.canary},
		{pattern: "POST /v1/canary/promote", needs: needsAdmin, scope: scopeMain, summary: "Promote the canary",
			request: api.EndCanary{}, response: api.Deployed{}, answer: s.promote},
		{pattern: "POST /v1/canary/abort", needs: needsAdmin, scope: scopeMain, summary: "Abort the canary",
			request: api.EndCanary{}, response: api.Canary{}, answer: s.abort},
	}
}

func (s *server) operationRoutes() []route {
	return []route{
		{pattern: "POST /v1/services/{name}/scale", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Hold a service at a count, or resume autoscaling",
			request: api.Scale{}, response: api.Service{}, answer: s.scale},
		{pattern: "POST /v1/services/{name}/stop", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Stop a service",
			query:   []param{{"down", paramBool, "Stop the service as part of a down, which the next up undoes"}},
			request: api.Operator{}, response: api.Operated{}, answer: s.stop},
		{pattern: "POST /v1/services/{name}/start", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Start a stopped service",
			request: api.Operator{}, response: api.Operated{},
			answer: s.operate(func(name, by string) state.Command { return state.StartService{Service: name, By: by} })},
		{pattern: "POST /v1/services/{name}/restart", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Replace a service's instances",
			request: api.Operator{}, response: api.Operated{},
			answer: s.operate(func(name, by string) state.Command { return state.RestartService{Service: name, By: by} })},
		{pattern: "POST /v1/services/{name}/run", needs: needsAdmin, scope: scopeProject, summary: "Run a job",
			request: api.JobOrder{}, response: api.JobBegun{}, answer: s.runJob()},
		{pattern: "POST /v1/services/{name}/purge", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Remove a service's responses from nginx's cache",
			request: api.Purge{}, response: api.Purged{}, answer: s.purge},
		{pattern: "POST /v1/session", needs: needsAdmin, scope: scopeProject,
			summary:  "Run a command in a container or copy files",
			consumes: exchange.MediaBinary, produces: exchange.MediaBinary, serve: s.serveSession()},
	}
}

func (s *server) backupRoutes() []route {
	return []route{
		{pattern: "GET /v1/backups", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary: "List backups",
			query:   []param{{"service", paramString, "List only this service's backups"}}, response: api.Backups{}, answer: s.backups},
		{pattern: "GET /v1/backups/stored", needs: needsAdmin, scope: scopeCluster,
			summary:  "List the backups in a target, including those of other clusters",
			query:    []param{{"location", paramString, "A target, TARGET/CLUSTER or TARGET/CLUSTER/SERVICE"}},
			response: exchange.StoredBackups{}, answer: s.storedBackups},
		{pattern: "POST /v1/backups", needs: needsAdmin, scope: scopeProject, summary: "Start a backup of a service or the project",
			request: api.BackupNow{}, response: api.TaskAnswer{}, answer: s.backupNow},
		{pattern: "POST /v1/backups/prune", needs: needsAdmin, scope: scopeProject,
			summary: "Remove a service's expired backups without waiting",
			request: api.BackupPrune{}, response: api.BackupStatus{}, answer: s.pruneNow},
		{pattern: "POST /v1/backups/{id}/verify", needs: needsAdmin, scope: scopeProject,
			summary: "Start a restore test",
			request: api.BackupUse{}, response: api.TaskAnswer{}, answer: s.useBackup(state.TaskRestoreTest)},
		{pattern: "POST /v1/backups/{id}/restore", needs: needsAdmin, scope: scopeProject, summary: "Restore a backup or a set",
			request: api.BackupUse{}, response: api.TaskAnswer{}, answer: s.useBackup(state.TaskRestore)},
		{pattern: "POST /v1/backups/{id}/acknowledge", needs: needsAdmin, scope: scopeProject,
			summary: "Acknowledge that a backup has much less data than the one before",
			request: api.BackupAcknowledgment{}, response: api.BackupStatus{}, answer: s.acknowledgeDrop},
		{pattern: "POST /v1/backups/reconcile", needs: needsAdmin, scope: scopeCluster,
			summary: "Resume pruning after a host was restored or cloned",
			request: api.BackupAcknowledgment{}, response: api.Reconciliation{}, answer: s.reconcileBackups},
		{pattern: "GET /v1/tasks/{id}", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "Get the progress of a backup, restore or move",
			response: api.TaskAnswer{}, answer: s.task},
		{pattern: "GET /v1/tasks/{id}/stream", needs: needsView, scope: scopeProject, projectToken: needsRead,
			summary:  "Follow a backup, restore or move",
			produces: exchange.MediaEvents, response: api.TaskAnswer{}, serve: s.taskStream},
	}
}

func (s *server) dataRoutes() []route {
	return []route{
		{pattern: "POST /v1/services/{name}/move", needs: needsAdmin, scope: scopeProject,
			summary: "Move a service's data to another host",
			request: api.Relocation{}, response: api.TaskAnswer{}, answer: s.relocate(state.TaskMove)},
		{pattern: "POST /v1/services/{name}/recover", needs: needsAdmin, scope: scopeProject,
			summary: "Recover a service whose host is lost",
			request: api.Relocation{}, response: api.TaskAnswer{}, answer: s.relocate(state.TaskRecover)},
		{pattern: "POST /v1/cancel", needs: needsAdmin, scope: scopeProject,
			summary: "Cancel a restore, a move or a rollback with data",
			request: api.Cancel{}, response: api.Canceled{}, answer: s.cancel},
		// The list reveals paths on the hosts.
		{pattern: "GET /v1/volumes", needs: needsRead, scope: scopeList, projectToken: needsRead,
			summary:  "List the storage that services use or have used",
			response: api.Volumes{}, answer: s.volumes},
		{pattern: "POST /v1/volumes/forget", needs: needsAdmin, scope: scopeProject,
			summary: "Remove the record of a volume, but not its data",
			request: api.ForgetVolume{}, response: api.Volumes{}, answer: s.forgetVolume},
	}
}

func (s *server) certRoutes() []route {
	return []route{
		{pattern: "GET /v1/certs", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "List certificates",
			response: api.Certs{}, answer: s.certs},
		{pattern: "POST /v1/certs/{name}/renew", needs: needsAdmin, scope: scopeProject,
			summary:  "Order a certificate immediately",
			response: api.Cert{}, answer: s.renewCert},
		{pattern: "POST /v1/certs/{name}/import", needs: needsAdmin, scope: scopeProject,
			summary: "Import a certificate and its key",
			request: api.ImportCert{}, response: api.Cert{}, answer: s.importCert},
		{pattern: "POST /v1/certs/rehearse", needs: needsAdmin, scope: scopeProject,
			summary: "Place test orders from every host",
			request: api.Rehearse{}, response: api.Rehearsed{}, answer: s.rehearse},
	}
}

func (s *server) alertRoutes() []route {
	return []route{
		{pattern: "GET /v1/alerts", needs: needsView, scope: scopeList, projectToken: needsRead,
			summary:  "List alerts, silences and receivers",
			response: api.Alerts{}, answer: func(r *http.Request) (any, error) { return s.view(r).alerts(), nil }},
		{pattern: "POST /v1/silences", needs: needsAdmin, scope: scopeProject, summary: "Start or end a silence",
			request: api.Silence{}, response: api.Alerts{}, answer: s.silence},
		{pattern: "POST /v1/notify/test", needs: needsAdmin, scope: scopeCluster, summary: "Send a test notification",
			request: api.NotifyTest{}, response: api.NotifyResults{}, answer: s.testNotifications},
	}
}

func (s *server) hostRoutes() []route {
	return []route{
		{pattern: "GET /v1/hosts", needs: needsView, scope: scopeCluster, summary: "List hosts",
			response: api.Hosts{}, answer: s.hosts},
		{pattern: "GET /v1/hosts/{name}", needs: needsView, scope: scopeCluster, summary: "Get a host",
			response: api.Host{}, answer: s.oneHost},
		{pattern: "POST /v1/hosts/{name}/drain", needs: needsAdmin, scope: scopeCluster,
			summary:  "Move a host's instances to other hosts",
			query:    []param{{"permanent", paramBool, "Also move its standbys and WAL receivers immediately"}},
			response: api.Host{}, answer: s.changeHost(drainHost)},
		{pattern: "POST /v1/hosts/{name}/resume", needs: needsAdmin, scope: scopeCluster,
			summary:  "Let a drained host run instances again",
			response: api.Host{}, answer: s.changeHost(resumeHost)},
		{pattern: "POST /v1/hosts/{name}/remove", needs: needsAdmin, scope: scopeCluster,
			summary: "Remove a host from the cluster",
			request: api.RemoveHost{}, response: api.Host{}, answer: s.changeHost(removeHost)},
		{pattern: "POST /v1/hosts/rehearse", needs: needsAdmin, scope: scopeCluster,
			summary:  "Create, check and delete one machine of the host pool",
			query:    []param{{"keep", paramBool, "Keep the machine for inspection for 90 minutes"}},
			response: api.PoolRehearsal{}, answer: s.rehearsePool},
		{pattern: "POST /v1/helpers/renew", needs: needsAdmin, scope: scopeCluster,
			summary:  "Replace this host's outdated helper containers that no connection needs",
			response: api.HelperRenewal{}, answer: s.renewHelpers},
		{pattern: "GET /v1/maintenance", needs: needsView, scope: scopeCluster, summary: "Get the current or last round of maintenance",
			response: api.Maintenance{}, answer: s.maintenance},
		{pattern: "POST /v1/maintenance", needs: needsAdmin, scope: scopeCluster,
			summary: "Start, plan or cancel a round of updates and reboots",
			request: api.MaintenanceOrder{}, response: api.Maintenance{}, answer: s.maintain},
		{pattern: "GET /v1/tokens", needs: needsAdmin, scope: scopeCluster, summary: "List join tokens",
			response: api.Tokens{}, answer: s.tokens},
		{pattern: "POST /v1/tokens", needs: needsAdmin, scope: scopeCluster, summary: "Create a join token",
			request: api.CreateToken{}, response: api.NewToken{}, answer: s.createToken},
		{pattern: "DELETE /v1/tokens/{id}", needs: needsAdmin, scope: scopeCluster, summary: "Revoke a join token",
			response: api.Tokens{}, answer: s.revokeToken},
		{pattern: "GET /v1/host-certificates", needs: needsAdmin, scope: scopeCluster,
			summary:  "List the certificates of hosts",
			response: api.HostCertificates{}, answer: s.certificates},
		{pattern: "DELETE /v1/host-certificates/{serial}", needs: needsAdmin, scope: scopeCluster,
			summary:  "Revoke a host's certificate",
			response: api.HostCertificates{}, answer: s.revokeCertificate},
	}
}

func (s *server) adoptionRoutes() []route {
	return []route{
		// The list reveals the variable names and mounts of unmanaged containers.
		{pattern: "GET /v1/takeover", needs: needsAdmin, scope: scopeMain,
			summary:  "List containers that can be adopted",
			query:    []param{{"container", paramString, "Also list this container, given as [HOST/]NAME=SERVICE. May be repeated"}},
			response: api.Adoptions{}, answer: s.adoption},
		{pattern: "POST /v1/takeover/adopt", needs: needsAdmin, scope: scopeMain, summary: "Adopt running containers",
			request: api.Adopt{}, response: api.Adoptions{}, answer: s.adopt},
		{pattern: "POST /v1/takeover/finish", needs: needsAdmin, scope: scopeMain,
			summary: "Replace adopted containers with managed ones",
			request: api.Decide{}, response: api.Adoptions{}, answer: s.decide(finish)},
		{pattern: "POST /v1/takeover/return", needs: needsAdmin, scope: scopeMain,
			summary: "Return adopted containers to docker compose",
			request: api.Decide{}, response: api.Adoptions{}, answer: s.decide(returnCommand)},
		{pattern: "POST /v1/takeover/ignore", needs: needsAdmin, scope: scopeMain,
			summary: "Start services alongside unmanaged containers",
			request: api.Decide{}, response: api.Adoptions{}, answer: s.decide(ignore)},
	}
}

func (s *server) pageRoutes() []route {
	files := ui.Handler().ServeHTTP
	runbooks := http.NewServeMux()
	ui.RegisterRunbooks(runbooks)
	return []route{
		{pattern: "GET /{$}", needs: needsNothing, scope: scopeCluster,
			summary: "Open the web UI", produces: exchange.MediaHTML, serve: files},
		{pattern: "GET /ui/", needs: needsNothing, scope: scopeCluster,
			summary: "Get a file of the web UI", produces: "*/*", serve: files},
		{pattern: "GET /runbooks", needs: needsNothing, scope: scopeCluster,
			summary: "Read all runbooks", produces: exchange.MediaHTML, serve: runbooks.ServeHTTP},
		{pattern: "GET /runbooks/{name}", needs: needsNothing, scope: scopeCluster,
			summary: "Read a problem's runbook", produces: exchange.MediaHTML, serve: runbooks.ServeHTTP},
	}
}
