# Alerting rules for Prometheus, printed by "supervisord monitoring rules".
groups:
  - name: supervisord
    rules:
      - alert: SupervisordProblem
        expr: max by (key, subject, severity) (supervisord_problem{severity=~"error|warning"}) > 0
        for: 1m
        labels:
          severity: "{{ $labels.severity }}"
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.key }}"
          description: "Run supervisord status on any host to see the cause and the next step."
          runbook_url: "DAEMON/runbooks/{{ $labels.key }}"
      # As with the built-in alerts, previews send no notifications.
      - alert: SupervisordProjectProblem
        expr: max by (project, key, subject, severity) (supervisord_project_problem{preview="false", severity=~"error|warning"}) > 0
        for: 1m
        labels:
          severity: "{{ $labels.severity }}"
        annotations:
          summary: "{{ $labels.subject }} in project {{ $labels.project }}: {{ $labels.key }}"
          description: "Run supervisord status --project {{ $labels.project }} on any host to see the cause and the next step."
          runbook_url: "DAEMON/runbooks/{{ $labels.key }}"
      - alert: SupervisordHostDown
        expr: up{job="supervisord"} == 0
        for: 1m
        labels:
          severity: error
        annotations:
          summary: "supervisord on {{ $labels.host }} is not responding"
          description: "Check the host, then run systemctl status supervisord on it. Its containers may still be running."
          runbook_url: "DAEMON/runbooks/host_down"
      - alert: SupervisordStalled
        expr: time() - supervisord_last_round_timestamp_seconds > 60
        for: 1m
        labels:
          severity: error
        annotations:
          summary: "supervisord on {{ $labels.host }} is running but not making progress"
          description: "Run journalctl -u supervisord on the host to see what it is waiting for."
          runbook_url: "DAEMON/runbooks/loop_stalled"
      - alert: SupervisordNoLeader
        expr: max(supervisord_raft_has_leader) == 0
        for: 30s
        labels:
          severity: error
        annotations:
          summary: "the cluster has no leader"
          description: "Containers keep running, but no changes can be made. More than half of the hosts must be up and able to reach each other."
          runbook_url: "DAEMON/runbooks/no_leader"
      - alert: SupervisordNotScraped
        expr: absent(supervisord_events_total)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus is not receiving cluster metrics"
          description: "Scrape /metrics/cluster on every permanent host: supervisord monitoring scrape-config."
          runbook_url: "DAEMON/runbooks/not_scraped"
