# Alert rules for Prometheus. Scrape the --status-addr of all stores and schedulers as the job `tinykv`:
#   rule_files: [alerts.yaml]
#   scrape_configs:
#     - job_name: tinykv
#       static_configs: [{ targets: ["10.0.0.1:20180", "10.0.0.9:2381"] }]
groups:
  - name: tinykv
    rules:
      - alert: TinykvDown
        expr: up{job="tinykv"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: TinykvKeysUnavailable
        expr: tinykv_cluster_regions_unavailable > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} regions cannot be served; `tinykv admin status` names their keys"
      - alert: TinykvKeysAtRisk
        expr: tinykv_cluster_regions_at_risk > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "one more failure would make {{ $value }} regions unavailable"
      - alert: TinykvNoLeader
        expr: tinykv_raft_requests_parked > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has requests that wait for a leader; is a majority down?"
      - alert: TinykvDiskShort
        expr: tinykv_disk_short == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has less free space than its reserve"
      - alert: TinykvDamagedKeys
        expr: tinykv_engine_damaged_keys > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has values that it cannot read; its log names the keys"
      - alert: TinykvReplicasDiffer
        expr: increase(tinykv_raft_comparisons_differing_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} found replicas with different data; its log names them"
      - alert: TinykvDiskDamagesData
        expr: increase(tinykv_raft_damage_found_total[1h]) + increase(tinykv_wal_scrub_damaged_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found damage on its disk; replace the disk"
      - alert: TinykvSlowDisk
        expr: histogram_quantile(0.99, rate(tinykv_wal_write_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs more than half a second for writes to its log"
      - alert: TinykvRaftThreadStarved
        expr: histogram_quantile(0.99, rate(tinykv_raft_round_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has raft rounds longer than a tick; elections will follow"
      - alert: TinykvOverloaded
        expr: rate(tinykv_rejected_total{limit=~"connections|inflight|read_pool"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses clients at the limit {{ $labels.limit }}"
      - alert: TinykvClockJumped
        expr: abs(tinykv_clock_ahead_ms) > 5000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a wall clock that jumped"
      - alert: TinykvStoreDown
        expr: pd_cluster_status{type="store_down_count"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has given up a store, whose replicas are rebuilt elsewhere"
      - alert: TinykvReplicasMissing
        expr: pd_regions_status{type="miss-peer-region-count"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports regions with too few replicas; add a store"
      - alert: TinykvReplicasDown
        expr: pd_regions_status{type="down-peer-region-count"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports regions with a replica on a silent store"
      - alert: TinykvGarbageStalled
        expr: tinykv_cluster_gc_stalled == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "old versions are not collected; `tinykv admin status` gives the cause"
      - alert: TinykvHintsPending
        expr: tinykv_ring_hints > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps writes for a leaderless store that does not come back"
