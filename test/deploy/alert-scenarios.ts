/** The samples of some series, one per minute, in the notation of promtool. */
export type Samples = Readonly<Record<string, string>>

/** A failure that lasts long enough for most alerts. */
export const MINUTES = 100

const constant = (value: number, minutes = MINUTES) => `${value}x${minutes}`
const growing = (perMinute: number, from = 0) => `${from}${perMinute < 0 ? '' : '+'}${perMinute}x${MINUTES}`
const stays = (series: string, value = 1): Samples[] => [{ [series]: constant(value) }]
const grows = (series: string, perMinute = 1): Samples[] => [{ [series]: growing(perMinute) }]

/** One event: on a running broker, before the first scrape of a new leader, and during outages of several lengths. */
const happensOnce = (series: string): Samples[] =>
  ['0x30 1x30', '_x30 1x30', ...[3, 12, 17, 40].map((gap) => `0x30 stale _x${gap} 1x30`)].map((values) => ({
    [series]: values,
  }))

const allSlow = (histogram: string, labels = ''): Samples[] => [
  {
    [`${histogram}_bucket{${labels}le="1"}`]: constant(0),
    [`${histogram}_bucket{${labels}le="+Inf"}`]: growing(100),
  },
]

/** A gauge of a job queue whose leader changes. Neither broker reports it for as long as the alert waits. */
const moves = (name: string, value: number): Samples[] => [
  {
    [`${name}{queue="a",instance="1"}`]: `${value}x2 stale`,
    [`${name}{queue="a",instance="2"}`]: `_x4 ${value}x2 stale`,
  },
]

const BROKER = { millrace_build_info: constant(1) }

/** By alert, without its prefix, the written failures that must fire it. `alerts.test.ts` records the others from brokers. */
export const WRITTEN_SCENARIOS: Readonly<Record<string, readonly Samples[]>> = {
  CertificateExpiring: stays(
    'millrace_certificate_expiration_timestamp_seconds{listener="SSL"}',
    13 * 86_400,
  ),
  FrequentRestarts: [{ ...BROKER, process_start_time_seconds: '0x9 600x9 1200x9 1800x9' }],
  BrokerLinkDown: stays('millrace_peers_relayed'),
  EventLoopBusy: [
    {
      millrace_event_loop_active_seconds_total: growing(58),
      millrace_event_loop_idle_seconds_total: growing(2),
    },
  ],
  EventLoopDelayHigh: allSlow('millrace_event_loop_delay_seconds'),
  MemoryHigh: [{ ...BROKER, process_resident_memory_bytes: constant(2e9) }],
  FileDescriptorsLow: [{ ...BROKER, process_open_fds: constant(1_000), process_max_fds: constant(1_024) }],
  MirrorStopped: stays('millrace_mirror_partitions{link="a",state="diverged"}'),
  MirrorUnavailable: stays('millrace_mirror_partitions{link="a",state="unavailable"}'),
  MirrorLagging: [
    ...grows('millrace_mirror_lag_seconds{link="a"}', 60),
    { 'millrace_mirror_lag_seconds{link="a"}': 'Inf+0x30' },
  ],
  LinkSyncErrors: stays('millrace_link_sync_errors{link="a"}'),
  FrequentElections: grows('millrace_leader_elections_total'),
  ArchiveUploadsFailing: stays('millrace_archive_failing_partitions'),
  ArchiveUploadsLagging: grows('millrace_archive_upload_lag_seconds{topic="a"}', 60),
  ArchiveReadErrors: grows('millrace_archive_read_errors_total'),
  ArchiveDeletionsFailing: grows('millrace_archive_delete_errors_total'),
  ErasureOverdue: [{ millrace_erasure_oldest_open_seconds: growing(60, 86_000) }],
  ErasureFailing: grows('millrace_erasure_failures_total'),
  EncryptionKeyUnavailable: grows('millrace_encryption_key_reload_failures'),
  EncryptionIncomplete: [{ millrace_encryption_unencrypted_bytes: constant(4_096, 1_500) }],
  DirectoryFailed: stays('millrace_directory_failed'),
  DiskFull: stays('millrace_disk_full'),
  DiskSpaceCritical: stays('millrace_disk_space_low', 2),
  DiskSpaceLow: stays('millrace_disk_space_low'),
  DiskFillingUp: [
    { millrace_disk_free_bytes: growing(-1e8, 25e9), millrace_disk_size_bytes: constant(1e11) },
  ],
  DiskStalled: stays('millrace_disk_stalled'),
  DiskSlow: happensOnce('millrace_disk_slow_total'),
  FsyncLatencyHigh: allSlow('millrace_disk_sync_duration_seconds', 'file="log",'),
  PartitionsUnwritable: stays('millrace_partitions_unwritable{reason="full"}'),
  CorruptionDetected: [
    ...stays('millrace_partitions_corrupt'),
    { millrace_scrub_corruptions_total: '0x30 1x30' },
  ],
  RecordsNotDurable: [
    {
      millrace_partition_end_offset: constant(9),
      millrace_partition_high_watermark: constant(5),
      'millrace_disk_written_bytes_total{file="log"}': constant(900),
    },
  ],
  RetentionHeld: [{ millrace_retention_held_partitions: constant(1), millrace_disk_space_low: constant(1) }],
  LogCleanupFailing: [
    ...grows('millrace_compaction_failures_total'),
    ...grows('millrace_retention_failures_total'),
  ],
  ProduceLatencyHigh: allSlow('millrace_request_duration_seconds', 'api="Produce",'),
  RequestMemoryExhausted: stays('millrace_request_memory_blocked_connections'),
  ServiceMemoryExhausted: grows('millrace_service_memory_rejections_total{service="jobs"}'),
  IdempotencyKeysHigh: [
    { millrace_idempotency_keys: constant(70), millrace_idempotency_keys_max: constant(100) },
  ],
  ConnectionsRejected: grows('millrace_connections_rejected_total', 5),
  RequestFailures: grows('millrace_request_failures_total{api="Produce"}', 5),
  InternalErrors: happensOnce('millrace_internal_errors_total'),
  StorageErrors: happensOnce('millrace_request_errors_total{api="Produce",error="KAFKA_STORAGE_ERROR"}'),
  ClusterFenced: stays('millrace_cluster_fenced'),
  ClockSkew: stays('millrace_clock_trusted', 0),
  ConsumerLagGrowing: grows('millrace_group_lag_records{group="a"}', 1_000),
  ConsumerLagUnknown: stays('millrace_group_lag_unknown_partitions{group="a"}'),
  ShareGroupStalled: grows('millrace_share_state_write_failures_total'),
  HttpServerErrors: ['http', 'portal'].flatMap((name) =>
    grows(`millrace_${name}_requests_total{route="/a",status="503"}`),
  ),
  CoordinatorUnavailable: stays('millrace_coordinator_partitions{state="loading"}'),
  ScheduleRunsFailed: happensOnce('millrace_schedule_failed_total'),
  ScheduleRunsMissed: happensOnce('millrace_schedule_missed_total'),
  WebhookFailing: [...stays('millrace_webhook_failing'), ...stays('millrace_webhook_open_circuit_breakers')],
  WebhookDisabled: stays('millrace_webhooks{status="disabled"}'),
  WebhookDeadLetters: happensOnce('millrace_webhook_attempts_total{state="dead"}'),
  WebhookStatusEventsDropped: happensOnce('millrace_webhook_dropped_status_events_total'),
  WebhookRecordsMissed: happensOnce('millrace_webhook_missed_total'),
  DefinitionsPaused: stays('millrace_service_paused_definitions{service="webhooks"}'),
  LinkServiceDown: stays('millrace_link_service_up{link="a"}', 0),
  JobsFailing: [
    ...grows('millrace_jobs_failed_total{queue="a"}'),
    ...happensOnce('millrace_jobs{queue="a",state="failed"}'),
  ],
  JobQueueStalled: moves('millrace_jobs_queue_stalled', 1),
  JobBacklogOld: moves('millrace_jobs_oldest_waiting_seconds', 1_000),
  JobBacklogGrowing: grows('millrace_jobs{queue="a",state="waiting"}', 100),
  JobMetricsMissing: [{ 'millrace_jobs_workers{queue="a"}': '1x30 stale' }],
  BackupMissing: [BROKER],
  BackupOld: [
    { millrace_backup_last_timestamp_seconds: constant(1), millrace_backup_interval_seconds: constant(60) },
  ],
  BackupPartial: stays('millrace_backup_partitions_behind'),
  StandbyBehind: grows('millrace_standby_lag_seconds', 60),
  StandbyLagUnknown: ['7 8 Inf+0x30', '7 8 9x30', '7 8 stale'].map((values) => ({
    millrace_standby_lag_seconds: values,
  })),
  StandbyPartial: stays('millrace_standby_partitions_behind'),
}
