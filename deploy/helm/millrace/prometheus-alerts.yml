# Prometheus alerting rules for Millrace. Add this file to rule_files in prometheus.yml.
# The rules expect a scrape job named millrace. Adjust the thresholds to your hardware and workload.
# See docs/operations/monitoring.md.
#
# increase() misses the first sample of a series, as after an outage, a failover or the first error of a kind. The rules
# for single events therefore also match a counter that is above 0, unless it existed before their window.
groups:
  - name: millrace-broker
    rules:
      - alert: MillraceDown
        expr: up{job="millrace"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Broker {{ $labels.instance }} is down"
          description: "Prometheus cannot scrape the broker. If the process has exited, read the last lines of its log, and start it. If it runs but does not respond, kill and restart it. If its disk is lost, see docs/operations/cluster-recovery.md#replace-a-disk-or-a-machine."
      - alert: MillraceClusterMissing
        expr: absent(up{job="millrace"})
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus finds no broker in the job {{ $labels.job }}"
          description: "No other alert can fire. On Kubernetes, check for pods that are pending or deleted. Otherwise check the name of the scrape job."
      - alert: MillraceBrokerMissing
        expr: max by (job) (millrace_brokers_down) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} brokers of {{ $labels.job }} are missing from the cluster"
          description: "Run `millrace cluster health` to find them. Start each one. If it is running, repair the network to its peer port. If its disk or machine is lost, see docs/operations/cluster-recovery.md#replace-a-disk-or-a-machine."
      - alert: MillraceConfigDiffers
        # Only the controller reports it. The window bridges a failover, and the delay outlasts a rolling restart.
        expr: max by (job, config) (last_over_time(millrace_config_values[2m])) > 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The brokers of {{ $labels.job }} differ in {{ $labels.config }}"
          description: "A failover can change how the cluster behaves. `millrace cluster health` lists the brokers. Give them all the same value."
      - alert: MillraceConfigUnchecked
        expr: max by (job) (last_over_time(millrace_config_unchecked_brokers[2m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The configs of {{ $value }} brokers of {{ $labels.job }} cannot be compared"
          description: "They do not respond to the controller in time. `millrace cluster health` lists them. Check their load and their peer port."
      - alert: MillraceCertificateExpiring
        expr: millrace_certificate_expiration_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Clients, or for PEER the other brokers, cannot connect after it has expired. See docs/operations/security.md#renew-certificates."
      - alert: MillraceNotReady
        expr: millrace_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Broker {{ $labels.instance }} has not been ready for 5 minutes"
          description: "GET /health/ready returns the current phase. If it is isolated, start the other brokers, or repair the network to them. If it is recovering, the broker log shows which file is being read, or why the broker cannot join the cluster."
      - alert: MillraceFrequentRestarts
        expr: changes(process_start_time_seconds[1h]) > 2 and on (job, instance, process) millrace_build_info
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} restarted {{ $value }} times in the last hour"
          description: "Read the last log lines before each restart to find out why the broker exited."
      - alert: MillraceBrokerLinkDown
        expr: millrace_peers_relayed > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} reaches other brokers only through a relay"
          description: "A direct link between brokers is down, and a third broker carries its traffic. The broker log names both. Check firewalls and routes."
      - alert: MillraceEventLoopBusy
        expr: |
          rate(millrace_event_loop_active_seconds_total[5m])
            / (rate(millrace_event_loop_active_seconds_total[5m]) + rate(millrace_event_loop_idle_seconds_total[5m]))
          > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Event loop utilization on {{ $labels.instance }} is above 90%"
          description: "The main thread of the broker is nearly saturated. Run `millrace profile cpu` to find the cause. Larger batches and fewer fetches reduce the load."
      - alert: MillraceEventLoopDelayHigh
        expr: |
          histogram_quantile(0.99, sum by (job, instance, process, le) (rate(millrace_event_loop_delay_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 event loop delay on {{ $labels.instance }} is above 100 ms"
          description: "All requests are delayed. If the host or container has no idle CPU, add some. Otherwise run `millrace profile cpu` to find what blocks the event loop."
      - alert: MillraceMemoryHigh
        expr: process_resident_memory_bytes > on (job, instance, process) group_left 1e9 + 2 * sum by (job, instance, process) (millrace_service_memory_bytes or 0 * millrace_build_info)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} is using {{ $value | humanize1024 }}B of memory"
          description: "A few hundred MB, plus twice millrace_service_memory_bytes, is normal under load. Check millrace_request_memory_bytes and nodejs_external_memory_bytes, or run `millrace profile heap`."
      - alert: MillraceFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.9 and on (job, instance, process) millrace_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} has used 90% of its file descriptors"
          description: "Each connection and each active partition needs a file descriptor. Raise the open file limit (ulimit -n)."
  - name: millrace-replication
    rules:
      - alert: MillracePartitionsLeaderless
        expr: millrace_partitions_leaderless > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have no leader"
          description: "A majority of their replicas is down, or this broker is isolated. Run `millrace cluster health`. Start the missing brokers, or repair the network between the peer ports. If their disks are lost, see docs/operations/cluster-recovery.md#recover-from-a-lost-quorum."
      - alert: MillraceUnderReplicatedPartitions
        expr: millrace_partitions_under_replicated > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} are under-replicated"
          description: "The loss of another broker can stop them. Do not restart brokers until `millrace cluster health` passes."
      - alert: MillraceMirrorStopped
        expr: sum by (job, link) (millrace_mirror_partitions{state=~"diverged|overtaken"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions of link {{ $labels.link }} have stopped"
          description: "The source has other records than the mirror, or has deleted records that were not copied. `millrace link describe {{ $labels.link }}` prints the command that repairs it."
      - alert: MillraceMirrorUnavailable
        expr: sum by (job, link) (millrace_mirror_partitions{state=~"starting|unavailable"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions of link {{ $labels.link }} are not being copied"
          description: "Run `millrace link describe {{ $labels.link }}` to see the error."
      - alert: MillraceMirrorLagging
        # The value is +Inf while it is unknown. It moves with the controller, so last_over_time bridges the gap.
        expr: max by (job, link) (last_over_time(millrace_mirror_lag_seconds[1m])) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A failover of link {{ $labels.link }} now loses up to {{ $value }} seconds of records"
          description: "+Inf means unknown. Run `millrace link describe {{ $labels.link }}`. Look for a pause, a throttle, a first copy, or an open transaction at the source."
      - alert: MillraceLinkSyncErrors
        expr: millrace_link_sync_errors > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Link {{ $labels.link }} does not copy some topics, offsets or ACLs"
          description: "They would be missing or old after a failover. Run `millrace link describe {{ $labels.link }}` to see the errors."
      - alert: MillraceFrequentElections
        expr: increase(millrace_leader_elections_total[10m]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} has kept winning leader elections for an hour"
          description: "Unless topics are being created or moved, look for an unstable network, slow disks or event loop delays."
  - name: millrace-archive
    rules:
      - alert: MillraceArchiveUploadsFailing
        expr: sum by (job, instance) (millrace_archive_failing_partitions) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} cannot be archived"
          description: "Their records stay on the local disks, which fill. Run `millrace cluster health` to see the error."
      - alert: MillraceArchiveUploadsLagging
        expr: millrace_archive_upload_lag_seconds > 900
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Uploads of topic {{ $labels.topic }} are behind on {{ $labels.instance }}"
          description: "This is normal after you turn tiering on. Otherwise check the bandwidth to the archive, and look for an open transaction."
      - alert: MillraceArchiveReadErrors
        expr: increase(millrace_archive_read_errors_total[5m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Broker {{ $labels.instance }} cannot read some archived records"
          description: "Their consumers are stalled. If the archive is reachable, run `millrace archive check`."
      - alert: MillraceArchiveDeletionsFailing
        expr: increase(millrace_archive_delete_errors_total[30m]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} cannot remove expired objects from the archive"
          description: "Check the broker log, and that the bucket policy allows deletions."
  - name: millrace-erasure
    rules:
      - alert: MillraceErasureOverdue
        expr: max by (job) (millrace_erasure_oldest_open_seconds) > 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "An erasure request has been open for more than a day"
          description: "Run `millrace erase list`, and then `millrace erase describe ID` to see the pending copies."
      - alert: MillraceErasureFailing
        expr: increase(millrace_erasure_failures_total[15m]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Erasure keeps failing on broker {{ $labels.instance }}"
          description: "Check the broker log and its free disk space."
  - name: millrace-encryption
    rules:
      - alert: MillraceEncryptionKeyUnavailable
        expr: millrace_encryption_key_reload_failures > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} cannot reload its encryption key"
          description: "Do not restart it. Check its log, and that the key file or command still has the key in use."
      - alert: MillraceEncryptionIncomplete
        expr: millrace_encryption_unencrypted_bytes > 0
        for: 24h
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} still has unencrypted files"
          description: "Check the broker log, its free disk space and log.encryption.io.max.bytes.per.second."
  - name: millrace-disk
    rules:
      - alert: MillraceDiskFull
        expr: millrace_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full and writes are rejected"
          description: "Run `millrace cluster logdirs` to see whether topics or other files use the space. Writes resume when you free some. See docs/operations/troubleshooting.md#the-disk-is-full."
      - alert: MillraceDiskSpaceCritical
        expr: millrace_disk_space_low == 2
        labels: { severity: critical }
        annotations:
          summary: "Disk space on {{ $labels.instance }} is critically low"
          description: "The broker hands leadership to other replicas, or rejects writes if it cannot. Run `millrace cluster logdirs` to see whether topics or other files use the space. See docs/operations/troubleshooting.md#the-disk-is-full."
      - alert: MillraceDiskSpaceLow
        expr: millrace_disk_space_low == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Disk space on {{ $labels.instance }} is low"
          description: "Reduce the retention of large topics (retention.ms, retention.bytes), or add disk space."
      - alert: MillraceDiskFillingUp
        expr: |
          predict_linear(millrace_disk_free_bytes[6h], 86400) < 0
            and millrace_disk_free_bytes / millrace_disk_size_bytes < 0.3
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is predicted to be full within 24 hours"
          description: "Reduce the retention of large topics (retention.ms, retention.bytes), or add disk space."
      - alert: MillraceDiskStalled
        expr: millrace_disk_stalled == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is not responding and writes are rejected"
          description: "Check iostat and the kernel log. Writes resume automatically when the disk responds."
      - alert: MillraceDiskSlow
        expr: |
          increase(millrace_disk_slow_total[10m]) > 0
          or (last_over_time(millrace_disk_slow_total[1m]) > 0
            unless last_over_time(millrace_disk_slow_total[5m] offset 10m))
        labels: { severity: warning }
        annotations:
          summary: "Writes on {{ $labels.instance }} waited more than 2 seconds for the disk"
          description: "Another process may be saturating the disk, or the disk may be failing."
      # A sync is in progress most of the time, and takes more than 10 ms on average.
      - alert: MillraceDiskSaturated
        expr: |
          sum without (file) (rate(millrace_disk_sync_duration_seconds_sum[5m])) > 0.7
          and sum without (file) (rate(millrace_disk_sync_duration_seconds_sum[5m]))
            > 0.01 * sum without (file) (rate(millrace_disk_sync_duration_seconds_count[5m]))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is the bottleneck for writes"
          description: "Compare the output of iostat -x with the limits of the volume. Raise its IOPS or throughput, compress in the producers, or add a host. See docs/operations/troubleshooting.md#the-disk-is-the-bottleneck."
      - alert: MillracePartitionsUnwritable
        expr: sum by (job, instance, process, reason) (millrace_partitions_unwritable) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} are rejecting writes (reason: {{ $labels.reason }})"
          description: "The broker log names the partitions and the cause. To check for corruption, stop the broker and run `millrace log check DATA_DIRECTORY`."
      - alert: MillraceCorruptionDetected
        expr: |
          millrace_partitions_corrupt > 0
          or increase(millrace_scrub_corruptions_total[1h]) > 0
          or (last_over_time(millrace_scrub_corruptions_total[1m]) > 0
            unless last_over_time(millrace_scrub_corruptions_total[5m] offset 1h))
        labels: { severity: critical }
        annotations:
          summary: "Corrupt data was found on the disk of {{ $labels.instance }}"
          description: "Run `millrace cluster health`. If it passes, the broker has repaired the data from another replica: check the disk. Otherwise see docs/operations/corruption.md#consumers-get-corrupt_message-or-crc-errors."
      - alert: MillraceRecordsNotDurable
        expr: |
          sum by (job, instance, process) (millrace_partition_end_offset - millrace_partition_high_watermark) > 0
            and on (job, instance, process) rate(millrace_disk_written_bytes_total{file="log"}[2m]) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} records on {{ $labels.instance }} are uncommitted and nothing is being written to disk"
          description: "The disk may be full, stalled or failed, or a partition may have lost its quorum. Run `millrace cluster health`."
      - alert: MillraceRetentionHeld
        expr: millrace_retention_held_partitions > 0 and on (job, instance, process) millrace_disk_space_low > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is low on disk space, but keeps expired records for a built-in service"
          description: "The broker log names the partitions. Restore the service, add disk space, or delete the records."
      - alert: MillraceLogCleanupFailing
        expr: |
          increase(millrace_compaction_failures_total[1h]) > 0 or increase(millrace_retention_failures_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Log compaction or retention is failing on {{ $labels.instance }}"
          description: "Disk usage grows until this is fixed. The broker log names the partition and the cause."
  - name: millrace-clients
    rules:
      - alert: MillraceProduceLatencyHigh
        expr: |
          histogram_quantile(
            0.99, sum by (job, instance, process, le) (rate(millrace_request_duration_seconds_bucket{api="Produce"}[5m]))
          ) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 produce latency on {{ $labels.instance }} is above 500 ms"
          description: "Check millrace_disk_sync_duration_seconds, event loop delay and millrace_request_memory_blocked_connections."
      - alert: MillraceRequestMemoryExhausted
        expr: millrace_request_memory_blocked_connections > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} connections on {{ $labels.instance }} are blocked waiting for request memory"
          description: "Requests arrive faster than the broker can write them. Check the disk, or raise queued.max.request.bytes."
      - alert: MillraceCapacityAlmostFull
        expr: millrace_capacity_usage_ratio >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} is close to a limit: {{ $labels.capacity }}"
          description: "Free some of it, or raise {{ $labels.setting }}."
      - alert: MillraceServiceMemoryExhausted
        expr: increase(millrace_service_memory_rejections_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.service }} service on {{ $labels.instance }} is rejecting new state"
          description: "Delete unused state, or raise {{ $labels.limit }}."
      - alert: MillraceLimitKeysEvicted
        expr: increase(millrace_limit_evicted_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Rate limit {{ $labels.limit }} in domain {{ $labels.domain }} forgot the usage of keys"
          description: "Those keys got a full quota. Raise the limit's keys setting if it tracks that many, and otherwise service.memory.bytes."
      - alert: MillraceIdempotencyKeysHigh
        expr: millrace_idempotency_keys / millrace_idempotency_keys_max > 0.65
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} holds {{ $value | humanizePercentage }} of its idempotency keys"
          description: "At 75%, a single user's record writes and webhook events are rejected. Raise http.idempotency.keys.max."
      - alert: MillraceServiceKeysHigh
        expr: millrace_service_idempotency_key_usage_ratio > 0.85
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Idempotency keys of the {{ $labels.service }} service on {{ $labels.instance }} use {{ $value | humanizePercentage }} of a user's memory for them"
          description: "At 100%, the user's requests with a new key are rejected. Raise service.memory.bytes."
      - alert: MillraceConnectionsRejected
        expr: |
          sum by (job, instance, process, reason) (
            (last_over_time(millrace_connections_rejected_total[1m])
              unless last_over_time(millrace_connections_rejected_total[3m] offset 5m))
            or increase(millrace_connections_rejected_total[5m])
          ) > 10
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} is rejecting connections ({{ $labels.reason }})"
          description: "To find a client that leaks connections, run `ss -tn` on the broker's host, and count the connections of each address. Restart that client, and set max.connections.per.ip. If all connections are needed, raise the limit that was reached (for file descriptors, ulimit -n)."
      - alert: MillraceLoginsFailing
        expr: |
          sum by (job) (
            (last_over_time(millrace_logins_total{result="rejected"}[1m])
              unless last_over_time(millrace_logins_total{result="rejected"}[1h] offset 15m))
            or increase(millrace_logins_total{result="rejected"}[15m])
          ) > 10
        labels: { severity: warning }
        annotations:
          summary: "More than 10 logins failed in the last 15 minutes"
          description: "A client has an old credential, or is guessing passwords. To find its address, run `millrace audit --denied`."
      - alert: MillraceInternalErrors
        expr: |
          increase(millrace_internal_errors_total[10m]) > 0
          or (last_over_time(millrace_internal_errors_total[1m]) > 0
            unless last_over_time(millrace_internal_errors_total[5m] offset 10m))
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.instance }} failed a request or closed a connection because of a bug"
          description: "Report the stack trace from the broker log. Other connections are not affected."
      - alert: MillraceStorageErrors
        expr: |
          sum by (job, instance, process) (
            increase(millrace_request_errors_total{error="KAFKA_STORAGE_ERROR"}[5m]) > 0
            or (last_over_time(millrace_request_errors_total{error="KAFKA_STORAGE_ERROR"}[1m])
              unless last_over_time(millrace_request_errors_total{error="KAFKA_STORAGE_ERROR"}[3m] offset 5m))
          ) > 0
        labels: { severity: critical }
        annotations:
          summary: "Broker {{ $labels.instance }} is returning KAFKA_STORAGE_ERROR to clients"
          description: "The broker cannot use its disk, or cannot read the archive of a tiered topic. Run `millrace cluster health`, and read the broker log."
      - alert: MillraceClusterFenced
        expr: max by (job) (millrace_cluster_fenced) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster is fenced and rejects writes"
          description: "Run `millrace cluster fence --status` for the reason. Unfence the cluster, unless another cluster has taken over."
      - alert: MillraceClockSkew
        expr: millrace_clock_trusted == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of broker {{ $labels.instance }} does not agree with the other brokers"
          description: "The broker deletes nothing by age. Run `millrace cluster health` for details, and check NTP."
      - alert: MillraceConsumerLagGrowing
        expr: |
          sum by (job, group) (millrace_group_lag_records) > 10000
            and sum by (job, group) (deriv(millrace_group_lag_records[30m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The lag of consumer group {{ $labels.group }} keeps growing"
          description: "The group is {{ $value }} records behind. Run `millrace group describe {{ $labels.group }}` to see the lag per partition."
      - alert: MillraceConsumerStalled
        # resets() counts the decreases. This rule needs no threshold, so it also covers a topic with little traffic.
        expr: |
          count by (job, group, topic) (
            delta(millrace_group_lag_records[15m]) > 0 and resets(millrace_group_lag_records[15m]) == 0
          )
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "Consumer group {{ $labels.group }} has stalled on {{ $value }} partitions of {{ $labels.topic }}"
          description: "Run `millrace group describe {{ $labels.group }}`. If it has no members, start its consumers, or delete an unused group with `millrace group delete {{ $labels.group }}`. If its offsets advance too slowly, add consumers. If the consumers fail or hang, read their logs. For a CRC error, see docs/operations/corruption.md#consumers-get-corrupt_message-or-crc-errors."
      - alert: MillraceConsumerLagUnknown
        expr: sum by (job, group) (millrace_group_lag_unknown_partitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The lag of consumer group {{ $labels.group }} is incomplete"
          description: "The lag omits {{ $value }} partitions. Run `millrace cluster health` to find partitions without a leader."
      - alert: MillraceShareGroupStalled
        expr: rate(millrace_share_state_write_failures_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A share group on {{ $labels.instance }} cannot store its progress or its dead letters"
          description: "Delivery from the affected partitions stops. The broker log names the group and the cause."
      - alert: MillraceHttpServerErrors
        # The health checks return 503 by design.
        expr: |
          sum by (job, instance, process, method, route) (rate(millrace_http_requests_total{status=~"5..", route!~"/health/.*"}[5m]))
            / sum by (job, instance, process, method, route) (rate(millrace_http_requests_total[5m]))
          > 0.05
          or
          sum by (job, instance, process, method, route) (rate(millrace_portal_requests_total{status=~"5.."}[5m]))
            / sum by (job, instance, process, method, route) (rate(millrace_portal_requests_total[5m]))
          > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.method }} {{ $labels.route }} requests on {{ $labels.instance }} get a server error"
          description: "For status 503, run `millrace cluster health` and check millrace_endpoint_rejections_total. For status 500, read the broker log."
      - alert: MillraceCoordinatorUnavailable
        expr: sum by (job, instance, process, coordinator, state) (millrace_coordinator_partitions{state!="serving"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions of the {{ $labels.coordinator }} coordinator on {{ $labels.instance }} are in state {{ $labels.state }}"
          description: "Consumer groups, transactions or services stored in these partitions are unavailable. See the broker log for the cause."
  - name: millrace-services
    rules:
      - alert: MillraceScheduleRunsFailed
        expr: |
          increase(millrace_schedule_failed_total[15m]) > 0
          or (last_over_time(millrace_schedule_failed_total[1m]) > 0
            unless last_over_time(millrace_schedule_failed_total[5m] offset 15m))
        labels: { severity: warning }
        annotations:
          summary: "Schedule runs on {{ $labels.instance }} failed permanently"
          description: "Run `millrace schedule runs --state failed` to see the runs and their errors."
      - alert: MillraceScheduleRunsBlocked
        expr: millrace_schedule_blocked_runs > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Schedule runs on {{ $labels.instance }} cannot enqueue or start their jobs"
          description: "A queue may be full or missing, or have no worker for the job. Run `millrace schedule list` to see the cause."
      - alert: MillraceScheduleRunsMissed
        expr: |
          increase(millrace_schedule_missed_total[15m]) > 0
          or (last_over_time(millrace_schedule_missed_total[1m]) > 0
            unless last_over_time(millrace_schedule_missed_total[5m] offset 15m))
        labels: { severity: warning }
        annotations:
          summary: "Schedule runs on {{ $labels.instance }} were skipped"
          description: "A run was late, overlapped the previous one, or has dependencies that share no time. Run `millrace schedule list` and check the MISSED and NEXT columns."
      - alert: MillraceWebhookFailing
        expr: millrace_webhook_failing > 0 or millrace_webhook_open_circuit_breakers > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Webhook requests from {{ $labels.instance }} have been failing for 15 minutes"
          description: "Run `millrace webhook list` to find the webhook, and `millrace webhook attempts NAME` to see the responses. Fix the receiver. Deliveries resume with the next retry."
      - alert: MillraceWebhookDisabled
        expr: millrace_webhooks{status="disabled"} > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} webhooks on {{ $labels.instance }} are disabled"
          description: "The receiver returned 410 or failed for too long. Fix the receiver, then run `millrace webhook resume NAME`."
      - alert: MillraceWebhookDeadLetters
        expr: |
          increase(millrace_webhook_attempts_total{state="dead"}[15m]) > 0
          or (last_over_time(millrace_webhook_attempts_total{state="dead"}[1m]) > 0
            unless last_over_time(millrace_webhook_attempts_total{state="dead"}[5m] offset 15m))
        labels: { severity: warning }
        annotations:
          summary: "Webhooks on {{ $labels.instance }} are dead-lettering records"
          description: "Run `millrace webhook list` to find the webhook, and `millrace webhook attempts NAME --state dead` to see why. Fix the receiver, then run `millrace webhook replay NAME --failed`."
      - alert: MillraceWebhookStatusEventsDropped
        expr: |
          increase(millrace_webhook_dropped_status_events_total[15m]) > 0
          or (last_over_time(millrace_webhook_dropped_status_events_total[1m]) > 0
            unless last_over_time(millrace_webhook_dropped_status_events_total[5m] offset 15m))
        labels: { severity: warning }
        annotations:
          summary: "Events about webhooks on {{ $labels.instance }} were dropped"
          description: "A status topic is unavailable or cannot be created. Run `millrace cluster health`, then `millrace webhook list` to find the failing webhooks."
      - alert: MillraceWebhookRecordsMissed
        expr: |
          increase(millrace_webhook_missed_total[15m]) > 0
          or (last_over_time(millrace_webhook_missed_total[1m]) > 0
            unless last_over_time(millrace_webhook_missed_total[5m] offset 15m))
        labels: { severity: critical }
        annotations:
          summary: "Records were deleted before webhooks on {{ $labels.instance }} delivered them"
          description: "Undelivered records got no dead letter: a webhook has reached dead.letter.bytes.max, disk space is low, or a user deleted them. Fix the receiver, and redrive its dead letters."
      - alert: MillraceDefinitionsPaused
        expr: millrace_service_paused_definitions > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} definitions of the {{ $labels.service }} service on {{ $labels.instance }} are paused"
          description: "Search the broker log for 'service definition paused', which gives the reason. Grant the permission, save the definition as another user, or delete it."
      - alert: MillraceLinkServiceDown
        expr: millrace_link_service_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Link {{ $labels.link }} on {{ $labels.instance }} is not syncing the {{ $labels.service }} of {{ $labels.name }}"
          description: "Counters lack the other region's increments, or rate limits are not global. Run `millrace link describe {{ $labels.link }}`, or search the broker log for 'link stopped syncing a service'."
  # A failover moves the job metrics to another broker and resets their counters. These rules therefore drop the
  # instance label, and use max_over_time so that the gap does not resolve an alert.
  - name: millrace-jobs
    rules:
      - alert: MillraceJobsFailing
        # The counter misses failures before the first scrape of a new leader or queue. The number of retained
        # failed jobs shows those, but stops growing if the queue has a retention for failed jobs.
        expr: |
          sum by (job, queue) (increase(millrace_jobs_failed_total[15m])) > 0
            or max by (job, queue) (millrace_jobs{state="failed"}) > (
              max by (job, queue) (max_over_time(millrace_jobs{state="failed"}[5m] offset 15m))
                or 0 * max by (job, queue) (millrace_jobs{state="failed"})
            )
        labels: { severity: warning }
        annotations:
          summary: "Jobs in queue {{ $labels.queue }} failed permanently"
          description: "Run `millrace job errors {{ $labels.queue }}` to see why. Fix the cause, then run `millrace job retry {{ $labels.queue }} --state failed`."
      - alert: MillraceJobAttemptsFailing
        # A burst, or more failures than successes. A queue's usual rate of retries does not count.
        expr: |
          sum by (job, queue) (increase(millrace_jobs_retried_total[5m])) >= 5
            and (
              sum by (job, queue) (rate(millrace_jobs_retried_total[5m]))
                > 3 * sum by (job, queue) (rate(millrace_jobs_retried_total[1h]))
              or sum by (job, queue) (rate(millrace_jobs_retried_total[5m]))
                > sum by (job, queue) (rate(millrace_jobs_completed_total[5m]))
            )
        labels: { severity: warning }
        annotations:
          summary: "Unusually many attempts failed in queue {{ $labels.queue }}"
          description: "Run `millrace job list {{ $labels.queue }} --state delayed` to see the errors. If a database or API is down, `millrace queue pause {{ $labels.queue }}` saves the remaining attempts. See docs/operations/troubleshooting.md#many-job-attempts-fail."
      - alert: MillraceJobsWithoutHandler
        expr: max by (job, queue) (max_over_time(millrace_jobs_unhandled[3m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No worker of queue {{ $labels.queue }} has a handler for {{ $value }} waiting jobs"
          description: "The queue's Names tab in the console shows their names. Deploy a worker that handles them, or cancel them. See docs/operations/troubleshooting.md#jobs-do-not-start."
      - alert: MillraceJobHandlersDiffer
        expr: max by (job, queue) (max_over_time(millrace_jobs_handler_mismatch[3m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Some workers of queue {{ $labels.queue }} lack handlers that others have"
          description: "The queue's Workers tab in the console shows the missing handlers. Finish the deployment. If the difference is intended, see docs/operations/troubleshooting.md#workers-have-different-handlers."
      - alert: MillraceJobResultsDropped
        expr: |
          increase(millrace_jobs_results_dropped_total[10m]) > 0
          or (last_over_time(millrace_jobs_results_dropped_total[1m]) > 0
            unless last_over_time(millrace_jobs_results_dropped_total[5m] offset 10m))
        labels: { severity: warning }
        annotations:
          summary: "Jobs in queue {{ $labels.queue }} completed, but their results were not stored"
          description: "Run `millrace job list {{ $labels.queue }} --error-type ResultDropped` to find results that were too large or not serializable, and fix their handlers. If there are none, the queue had no disk space: shorten its retention."
      - alert: MillraceJobQueueAlmostFull
        expr: max by (job, queue) (max_over_time(millrace_jobs_queue_almost_full[3m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.queue }} is full or almost full"
          description: "A full queue rejects new jobs. Run `millrace job errors {{ $labels.queue }}`, and retry or delete the failed jobs. See docs/guides/job-monitoring.md#when-a-queue-is-full."
      - alert: MillraceJobQueueStalled
        expr: max by (job, queue) (max_over_time(millrace_jobs_queue_stalled[3m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Jobs wait in queue {{ $labels.queue }}, but do not start"
          description: "Run `millrace queue list`. If the queue has no workers, start them: the jobs of schedules wait too. If MillraceJobsWithoutHandler also fires, deploy the handler. Otherwise find the hung jobs with `millrace job list {{ $labels.queue }} --state running`, cancel them, and give the queue a timeout. See docs/operations/troubleshooting.md#jobs-do-not-start."
      - alert: MillraceJobBacklogOld
        # One paused queue must not hide the others that share the series __other.
        expr: |
          max by (job, queue) (max_over_time(millrace_jobs_oldest_waiting_seconds[3m])) > 900
            unless max by (job, queue) (max_over_time(millrace_jobs_queue_paused{queue!="__other"}[3m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job in queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}"
          description: "Add workers, or raise the concurrency and rate limits that `millrace queue describe {{ $labels.queue }}` shows."
      - alert: MillraceJobBacklogGrowing
        expr: |
          sum by (job, queue) (millrace_jobs{state="waiting"}) > 1000
            and sum by (job, queue) (deriv(millrace_jobs{state="waiting"}[30m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The backlog of job queue {{ $labels.queue }} keeps growing"
          description: "{{ $value }} jobs are waiting. Check that the queue is not paused, and add workers."
      - alert: MillraceJobMetricsMissing
        expr: count by (job) (max_over_time(millrace_jobs_workers[6h])) unless count by (job) (millrace_jobs_workers)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No broker reports job metrics, so the other job alerts cannot fire"
          description: "Run `millrace cluster health`, and check that Prometheus scrapes every broker. If you deleted the last queue, this alert ends after 6 hours."
  # One broker reports all outboxes. last_over_time bridges its failover, and min prefers the new leader's value.
  - name: millrace-outbox
    rules:
      - alert: MillraceOutboxNoContact
        # An outbox that the cluster knows only from a stopped relay has no last contact.
        expr: |
          min by (job, outbox) (last_over_time(millrace_outbox_last_contact_age_seconds[2m])) > 60
            or (min by (job, outbox) (last_over_time(millrace_outbox_relay_stopped[2m])) > 0
              unless on (job, outbox) last_over_time(millrace_outbox_last_contact_age_seconds[2m]))
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "No relay is applying the rows of {{ $labels.outbox }}"
          description: "The rows wait in PostgreSQL. Run `millrace outbox describe {{ $labels.outbox }}`. Start `millrace outbox relay`, or fix the problem that it reports. If the database is gone for good, run `millrace outbox delete {{ $labels.outbox }}`."
      - alert: MillraceOutboxRelayStopped
        expr: min by (job, outbox) (last_over_time(millrace_outbox_relay_stopped[2m])) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "A relay of {{ $labels.outbox }} reports that it cannot apply rows"
          description: "`millrace outbox describe {{ $labels.outbox }}` shows its database and the cause. Unless MillraceOutboxNoContact also fires, another relay is active, and this one may run on a copy of the database."
      - alert: MillraceOutboxRowOld
        expr: min by (job, outbox) (last_over_time(millrace_outbox_oldest_row_age_seconds[2m])) > 300
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The oldest row of {{ $labels.outbox }} is {{ $value | humanizeDuration }} old"
          description: "`millrace outbox describe {{ $labels.outbox }}` shows why rows were rejected, and what to do. If none were, the relay is behind or has stopped, so read its log."
  # Every broker reports the backups. One that was cut off can overstate the age, so the rules take the minimum.
  - name: millrace-backup
    rules:
      - alert: MillraceBackupMissing
        expr: min by (job) (millrace_backup_age_seconds) == +Inf
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "No backup of {{ $labels.job }} is known"
          description: "The cluster has had no complete backup since it was created or restored. Start the backup scheduler, or check its log."
      - alert: MillraceBackupOld
        expr: (min by (job) (millrace_backup_age_seconds) < +Inf) > max by (job) (millrace_backup_age_limit_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "A restore would lose the writes of that time. Start the backup scheduler, or check its log."
      - alert: MillraceBackupPartial
        expr: min by (job) (millrace_backup_partitions_behind) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions are out of date in the last backup of {{ $labels.job }}"
          description: "Backups with --partial skip partitions that are offline. Run `millrace cluster health`."
  # These metrics come from the --metrics file of millrace backup restore --follow.
  - name: millrace-standby
    rules:
      - alert: MillraceStandbyBehind
        expr: millrace_standby_lag_seconds > 120 < +Inf
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A failover to the standby on {{ $labels.instance }} now loses up to {{ $value | humanizeDuration }}"
          description: "Check the logs of the backup scheduler and of the follower."
      - alert: MillraceStandbyLagUnknown
        # A running follower always changes a known value. A killed one leaves its file behind.
        expr: |
          millrace_standby_lag_seconds == +Inf
            or changes(millrace_standby_lag_seconds[2m]) == 0
            or (last_over_time(millrace_standby_lag_seconds[6h]) unless millrace_standby_lag_seconds)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "What a failover to the standby on {{ $labels.instance }} loses is unknown"
          description: "The follower has stopped, is still making its first copy, or has seen no new backups since it started. If you removed the standby and its metrics file, this alert ends after 6 hours."
      - alert: MillraceStandbyPartial
        expr: millrace_standby_partitions_behind > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions are out of date in the standby on {{ $labels.instance }}"
          description: "The backups skip partitions that are offline on the primary. Run `millrace cluster health` there."
