# Prometheus alert rules for RaftKV; see raftkv help metrics.
#
# Every target needs the label raftkv_cluster, with one value for each cluster. The Helm chart
# narrows the rules to one release by replacing the matcher on that label, so every selector has it.
# Most alerts repeat a finding of raftkv status, whose thresholds are in the runbook.
#
# In a sharded cluster, each node judges its own group and adds the label raftkv_group to its series.
groups:
  - name: raftkv
    rules:
      # Present while no scraped node considers the cluster or group available. A home node has no
      # raftkv_group until it has loaded its data, and must not count as a group of its own.
      - record: raftkv_cluster:unavailable:min
        expr: |
          min by (raftkv_cluster, raftkv_group) (raftkv_cluster_verdict{raftkv_cluster!="", verdict="unavailable"}) == 1
          unless on (raftkv_cluster, raftkv_group) max by (raftkv_cluster) (raftkv_group_slots{raftkv_cluster!="", raftkv_group="home"})

      # Present for a group that other groups list, while none of its nodes is scraped.
      - record: raftkv_cluster:group_missing:max
        expr: |
          max by (raftkv_cluster, raftkv_group) (label_replace(raftkv_group_peer{raftkv_cluster!=""}, "raftkv_group", "$1", "peer", "(.+)"))
          unless on (raftkv_cluster, raftkv_group) raftkv_info{raftkv_cluster!=""}

      # Every node reports every finding, so merge them. A node that is cut off believes that all
      # others are down: ignore it, unless the cluster is unavailable for every node.
      - record: raftkv_cluster:finding:max
        expr: |
          max by (raftkv_cluster, raftkv_group, code, severity, member) (
            raftkv_cluster_finding{raftkv_cluster!=""}
            unless on (raftkv_cluster, instance) (
              raftkv_cluster_verdict{raftkv_cluster!="", verdict="unavailable"} == 1
              unless on (raftkv_cluster, raftkv_group) raftkv_cluster:unavailable:min{raftkv_cluster!=""}
            )
          )

      - alert: RaftKVUnavailable
        expr: |
          raftkv_cluster:unavailable:min{raftkv_cluster!=""}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} cannot commit writes.'
          description: Run raftkv status, and see raftkv help no-quorum.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#no-quorum

      # The ranges cover targets that left service discovery, and targets that never had the label.
      - alert: RaftKVClusterNotScraped
        expr: |
          group by (raftkv_cluster) (last_over_time(up{raftkv_cluster!=""}[1h]))
          unless on (raftkv_cluster) up{raftkv_cluster!=""} == 1
          or absent_over_time(up{raftkv_cluster!=""}[1h])
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: 'No node of {{ or $labels.raftkv_cluster "any RaftKV cluster" }} can be scraped.'
          description: Run raftkv status, and see raftkv help not-scraped.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#not-scraped

      - alert: RaftKVNodeNotScraped
        expr: |
          up{raftkv_cluster!=""} == 0
          and on (raftkv_cluster) up{raftkv_cluster!=""} == 1
          unless on (raftkv_cluster) raftkv_cluster:finding:max{raftkv_cluster!="", code="node-down"}
          unless on (raftkv_cluster) raftkv_cluster:group_missing:max{raftkv_cluster!=""}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} in {{ $labels.raftkv_cluster }} cannot be scraped, but no member is down.'
          description: Run raftkv status, and see raftkv help not-scraped.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#not-scraped

      - alert: RaftKVNodeDown
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="node-down"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} is down.'
          description: Run raftkv status, and see raftkv help node-down.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#node-down

      - alert: RaftKVPartition
        expr: |
          max by (raftkv_cluster, raftkv_group) (raftkv_cluster:finding:max{raftkv_cluster!="", code="partition"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Running members of {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} cannot reach each other.'
          description: Run raftkv status, and see raftkv help partition.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#partition

      # A stalled node soon lags too, so these findings share an alert.
      - alert: RaftKVNodeLagging
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (
            raftkv_cluster:finding:max{raftkv_cluster!="", code=~"lagging|slow-entry|disk-hung"}
          )
          unless on (raftkv_cluster, raftkv_group) raftkv_cluster:unavailable:min{raftkv_cluster!=""}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} is stalled or far behind the leader.'
          description: Run raftkv status, and see raftkv help lagging.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#lagging

      - alert: RaftKVRecoveryPoint
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="recovery-point"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Learner {{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} lacks recent writes.'
          description: Run raftkv status, and see raftkv help recovery-point.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#recovery-point

      - alert: RaftKVDiverged
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="diverged"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} holds different data from the other members.'
          description: Run raftkv status, and see raftkv help diverged.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#diverged

      - alert: RaftKVDiskSlow
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="disk-slow"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} has a slow disk.'
          description: Run raftkv status, and see raftkv help disk-slow.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#disk-slow

      - alert: RaftKVDiskAlmostFull
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="disk-full", severity="notice"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} has less than 10% of its disk free, or will fill it within a day.'
          description: Run raftkv status, and see raftkv help disk-full.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#disk-full

      - alert: RaftKVDiskFull
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="disk-full", severity="warning"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} has less free disk space than its reserve.'
          description: Run raftkv status, and see raftkv help disk-full.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#disk-full

      # A cache that evicts is meant to be full.
      - alert: RaftKVMemoryAlmostFull
        expr: |
          max by (raftkv_cluster, raftkv_group) (raftkv_cluster:finding:max{raftkv_cluster!="", code="maxmemory"})
          unless on (raftkv_cluster, raftkv_group) max_over_time(raftkv_cluster:finding:max{raftkv_cluster!="", code="maxmemory", severity="warning"}[5m])
          unless on (raftkv_cluster, raftkv_group) increase(raftkv_keys_evicted_total{raftkv_cluster!=""}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} is close to maxmemory or its memory limit, and does not evict.'
          description: Run raftkv status, and see raftkv help maxmemory.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#maxmemory

      # The range keeps the alert from flapping while keys expire and others take their place.
      - alert: RaftKVOutOfMemory
        expr: |
          max by (raftkv_cluster, raftkv_group) (
            max_over_time(raftkv_cluster:finding:max{raftkv_cluster!="", code="maxmemory", severity="warning"}[5m])
          )
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} rejects writes because it has reached maxmemory or its memory limit.'
          description: Run raftkv status, and see raftkv help maxmemory.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#maxmemory

      - alert: RaftKVTooManyClients
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="maxclients"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} is close to maxclients.'
          description: Run raftkv status, and see raftkv help maxclients.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#maxclients

      # The earlier notice is ignored, because automatic renewal often waits until then.
      - alert: RaftKVCertificateExpiring
        expr: |
          max by (raftkv_cluster, raftkv_group) (raftkv_cluster:finding:max{raftkv_cluster!="", code="certificate", severity="warning"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate or CA of {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} has less than 7 days left.'
          description: Run raftkv status, and see raftkv help certificate.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#certificate

      - alert: RaftKVSnapshotsFailing
        expr: |
          max by (raftkv_cluster, raftkv_group, member) (raftkv_cluster:finding:max{raftkv_cluster!="", code="snapshot-failing"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.member }} in {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} cannot write snapshots, so its log keeps growing.'
          description: Run raftkv status, and see raftkv help snapshot-failing.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#snapshot-failing

      # Backups and the archive have the same destination, and usually fail together.
      - alert: RaftKVBackupsFailing
        expr: |
          max by (raftkv_cluster, raftkv_group) (raftkv_cluster:finding:max{raftkv_cluster!="", code=~"backup-failing|archive-behind"})
          unless on (raftkv_cluster, raftkv_group) raftkv_cluster:unavailable:min{raftkv_cluster!=""}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Recent writes to {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} are not being backed up.'
          description: Run raftkv status, and see raftkv help backup-failing.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#backup-failing

      # A gap is an event and not a lasting state, so it has no finding.
      - alert: RaftKVArchiveGap
        expr: |
          sum by (raftkv_cluster, raftkv_group) (increase(raftkv_archive_gaps_total{raftkv_cluster!=""}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'The archive of {{ $labels.raftkv_cluster }}{{ with $labels.raftkv_group }} group {{ . }}{{ end }} has a gap, so some past moments cannot be restored.'
          description: Run raftkv status, and see raftkv help archive-gap.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#archive-gap

      - alert: RaftKVGroupDown
        expr: |
          raftkv_cluster:group_missing:max{raftkv_cluster!=""}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Group {{ $labels.raftkv_group }} of {{ $labels.raftkv_cluster }} has no node that can be scraped.'
          description: Run raftkv status, and see raftkv help group-unreachable.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#group-unreachable

      # A recovered group fires RaftKVUnavailable instead.
      - alert: RaftKVGroupInactive
        expr: |
          max by (raftkv_cluster, raftkv_group) (raftkv_cluster:finding:max{raftkv_cluster!="", code="group-inactive", severity="warning"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.raftkv_group }} of {{ $labels.raftkv_cluster }} is running, but has not been added or was removed.'
          description: Run raftkv status, and see raftkv help group-inactive.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#group-inactive

      # Groups take turns, so progress anywhere in the cluster counts.
      - alert: RaftKVMovesBlocked
        expr: |
          min by (raftkv_cluster, raftkv_group) (raftkv_group_leaving_slots{raftkv_cluster!=""}) > 0
          and on (raftkv_cluster) raftkv_group_move_rate_bytes{raftkv_cluster!=""} > 0
          unless on (raftkv_cluster) changes(raftkv_group_slots{raftkv_cluster!=""}[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.raftkv_group }} of {{ $labels.raftkv_cluster }} has slots to move, but no move completes.'
          description: Run raftkv status, and see raftkv help moves-blocked.
          runbook_url: https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#moves-blocked
