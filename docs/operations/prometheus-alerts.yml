# Alerts on a broker's metrics (docs/reference/metrics.md), to begin with: rule_files in prometheus.yml. They expect the scrape job to be
# called millrace. What "for" and the bounds say fits most machines; a slow disk or a lag that is meant needs others.
groups:
  - name: millrace-broker
    rules:
      - alert: MillraceDown
        expr: up{job="millrace"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The broker {{ $labels.instance }} is not there to be asked"
          description: Nobody answers at its HTTP listener. See whether the process runs, and the last lines of its log.
      - alert: MillraceNotReady
        expr: millrace_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The broker {{ $labels.instance }} has not been ready for five minutes"
          description: "/health/ready says in which phase it is. A long recovery tells in the log which file it reads."
      - alert: MillraceRestarts
        expr: changes(process_start_time_seconds[1h]) > 2 and on (job, instance) millrace_build_info
        labels: { severity: warning }
        annotations:
          summary: "The broker {{ $labels.instance }} was started {{ $value }} times within an hour"
          description: The last lines of its log before each start say why it ended.
      - alert: MillraceEventLoopBusy
        expr: |
          rate(millrace_event_loop_active_seconds_total[5m])
            / (rate(millrace_event_loop_active_seconds_total[5m]) + rate(millrace_event_loop_idle_seconds_total[5m]))
          > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The broker's one thread on {{ $labels.instance }} is at its end"
          description: "What it does: millrace profile cpu. Larger batches and fewer, larger fetches cost it less."
      - alert: MillraceEventLoopLate
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(millrace_event_loop_delay_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Everything on {{ $labels.instance }} waits for 0.1 s and more now and then"
          description: Something holds the event loop, or the machine has too little CPU for the process.
      - alert: MillraceMemoryHigh
        expr: process_resident_memory_bytes > 1e9 and on (job, instance) millrace_build_info
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The broker {{ $labels.instance }} takes {{ $value | humanize1024 }}B of memory"
          description: >-
            A few hundred MB are usual under load. See millrace_request_memory_bytes and nodejs_external_memory_bytes;
            millrace profile heap says who allocates.
      - alert: MillraceFewDescriptorsLeft
        expr: process_open_fds / process_max_fds > 0.9 and on (job, instance) millrace_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The broker {{ $labels.instance }} has used nine tenths of its file descriptors"
          description: Each log that is written to holds one, and each connection. Raise the limit of open files (ulimit -n).
  - name: millrace-disk
    rules:
      - alert: MillraceDirectoryFailed
        expr: millrace_directory_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "A write or a sync has failed on {{ $labels.instance }}: it acknowledges nothing any more"
          description: Look at the disk, then start the broker again; what it acknowledged is on the disk.
      - alert: MillraceDiskFull
        expr: millrace_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full: writes are refused"
          description: Free some space; it goes on by itself. millrace cluster logdirs says which topics are large.
      - alert: MillraceDiskScarce
        expr: millrace_disk_room_low == 2
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} has hardly any room left: others lead, or records are refused"
          description: Delete topics or lower their retention; it goes on by itself. millrace cluster logdirs says which are large.
      - alert: MillraceDiskLow
        expr: millrace_disk_room_low == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has little room left"
          description: Lower the retention of large topics (retention.ms, retention.bytes), or give it more room.
      - alert: MillraceDiskFillsUp
        expr: |
          predict_linear(millrace_disk_free_bytes[6h], 86400) < 0
            and millrace_disk_free_bytes / millrace_disk_size_bytes < 0.3
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: Lower the retention of large topics (retention.ms, retention.bytes), or give it more room.
      - alert: MillraceDiskStalled
        expr: millrace_disk_stalled == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} does not answer: writes are refused"
          description: See what holds it up (iostat, the log of the kernel). It goes on by itself when the disk answers.
      - alert: MillraceDiskSlow
        expr: increase(millrace_disk_slow_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Records on {{ $labels.instance }} have waited more than two seconds for the disk"
          description: Something else may use the disk, or it is about to fail.
      - alert: MillraceSlowSyncs
        expr: |
          histogram_quantile(
            0.99, sum by (job, instance, le) (rate(millrace_disk_sync_duration_seconds_bucket{file="log"}[5m]))
          ) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One sync in a hundred on {{ $labels.instance }} takes more than 50 ms"
          description: acks=all is answered after a sync, so it is as slow as that.
      - alert: MillracePartitionsRefuse
        expr: sum by (job, instance, reason) (millrace_logs_refusing) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} take no records: {{ $labels.reason }}"
          description: The log names partition, file and position. millrace log check DIR reads a directory that no broker has open.
      - alert: MillraceDamageFound
        expr: increase(millrace_scrub_corruptions_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} has changed what it holds"
          description: The log names file, position and offsets. Bring back a copy of the file, or let consumers skip them.
      - alert: MillraceRecordsNotDurable
        expr: |
          sum by (job, instance) (millrace_partition_end_offset - millrace_partition_high_watermark) > 0
            and on (job, instance) rate(millrace_disk_written_bytes_total{file="log"}[2m]) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} records on {{ $labels.instance }} wait to be durable, and none become so"
          description: The disk is full, hangs or has failed. Their producers wait, or were told so.
      - alert: MillraceHousekeepingFails
        expr: |
          increase(millrace_compaction_failures_total[1h]) > 0 or increase(millrace_retention_failures_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Compaction or retention of a log fails on {{ $labels.instance }}"
          description: Its disk fills up while that lasts. The log names the partition and the reason.
  - name: millrace-clients
    rules:
      - alert: MillraceProduceSlow
        expr: |
          histogram_quantile(
            0.99, sum by (job, instance, le) (rate(millrace_request_duration_seconds_bucket{api="Produce"}[5m]))
          ) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One produce request in a hundred on {{ $labels.instance }} takes more than half a second"
          description: Compare with the time of a sync, the delay of the event loop, and requests that wait for memory.
      - alert: MillraceRequestsWaitForMemory
        expr: millrace_request_memory_waiting > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} connections of {{ $labels.instance }} are not read on"
          description: Requests are taken faster than they are written. Raise queued.max.request.bytes, or look at the disk.
      - alert: MillraceConnectionsRefused
        expr: sum by (job, instance, reason) (increase(millrace_connections_refused_total[5m])) > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} turns clients away: {{ $labels.reason }}"
          description: "Limits of connections: docs/operations/running.md."
      - alert: MillraceRequestFaults
        expr: sum by (job, instance, api) (increase(millrace_request_faults_total[10m])) > 10
        labels: { severity: warning }
        annotations:
          summary: "Clients of {{ $labels.instance }} send {{ $labels.api }} requests that are none"
          description: The log names the clients and what is wrong with what they send.
      - alert: MillraceStorageErrorsAnswered
        expr: sum by (job, instance) (increase(millrace_request_errors_total{error="KAFKA_STORAGE_ERROR"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Clients of {{ $labels.instance }} are told that the disk cannot be written"
          description: "millrace cluster health says what is wrong with it."
      - alert: MillraceGroupLagGrows
        expr: |
          sum by (job, instance, group) (millrace_group_lag_records) > 10000
            and sum by (job, instance, group) (deriv(millrace_group_lag_records[30m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} does not keep up"
          description: "It is {{ $value }} records behind, and falls back further. millrace group describe shows where."
      - alert: MillraceCoordinatorsMissing
        expr: sum by (job, instance, coordinator, state) (millrace_coordinator_partitions{state!="serving"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions of the {{ $labels.coordinator }} coordinator are {{ $labels.state }} on {{ $labels.instance }}"
          description: Groups or transactions that are kept there are not served. The log says why.
