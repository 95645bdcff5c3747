/** The samples of some series, one per minute, in the notation of promtool. */
export type Samples = Readonly<Record<string, string>>

/** A failure that lasts long enough for most alerts. */
export const MINUTES = 100

const constant = (value: number) => `${value}x${MINUTES}`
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

/** By alert, without its prefix, the written failures that must fire it. `alert-failures.ts` has the real ones. */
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
  ArchiveUploadsLagging: grows('millrace_archive_upload_lag_seconds{topic="a"}', 60),
  ArchiveDeletionsFailing: grows('millrace_archive_delete_errors_total'),
  DiskSpaceLow: stays('millrace_disk_space_low'),
  DiskFillingUp: [
    { millrace_disk_free_bytes: growing(-1e8, 25e9), millrace_disk_size_bytes: constant(1e11) },
  ],
  DiskSaturated: [
    {
      'millrace_disk_sync_duration_seconds_sum{file="wal"}': growing(55),
      'millrace_disk_sync_duration_seconds_count{file="wal"}': growing(3000),
    },
  ],
  DiskSlow: happensOnce('millrace_disk_slow_total'),
  CorruptionDetected: [
    ...stays('millrace_partitions_corrupt'),
    ...happensOnce('millrace_scrub_corruptions_total'),
  ],
  RetentionHeld: [{ millrace_retention_held_partitions: constant(1), millrace_disk_space_low: constant(1) }],
  LogCleanupFailing: [
    ...grows('millrace_compaction_failures_total'),
    ...grows('millrace_retention_failures_total'),
  ],
  ProduceLatencyHigh: allSlow('millrace_request_duration_seconds', 'api="Produce",'),
  RequestMemoryExhausted: stays('millrace_request_memory_blocked_connections'),
  CapacityAlmostFull: stays('millrace_capacity_usage_ratio{capacity="partitions"}', 0.9),
  ServiceMemoryExhausted: grows('millrace_service_memory_rejections_total{service="jobs"}'),
  LimitKeysEvicted: grows('millrace_limit_evicted_total{domain="web",limit="login"}'),
  IdempotencyKeysHigh: [
    { millrace_idempotency_keys: constant(70), millrace_idempotency_keys_max: constant(100) },
  ],
  ServiceKeysHigh: stays('millrace_service_idempotency_key_usage_ratio{service="jobs"}'),
  ConnectionsRejected: [
    ...grows('millrace_connections_rejected_total', 5),
    { millrace_connections_rejected_total: '_x30 700x30' },
  ],
  LoginsFailing: [
    ...grows('millrace_logins_total{result="rejected"}'),
    { 'millrace_logins_total{result="rejected"}': '_x30 50x30' },
  ],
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
  ScheduleRunsBlocked: stays('millrace_schedule_blocked_runs'),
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
  JobQueueAlmostFull: moves('millrace_jobs_queue_almost_full', 1),
  JobQueueStalled: moves('millrace_jobs_queue_stalled', 1),
  JobsWithoutHandler: moves('millrace_jobs_unhandled', 1),
  JobResultsDropped: happensOnce('millrace_jobs_results_dropped_total{queue="a"}'),
  JobBacklogOld: moves('millrace_jobs_oldest_waiting_seconds', 1_000),
  JobBacklogGrowing: grows('millrace_jobs{queue="a",state="waiting"}', 100),
  JobMetricsMissing: [{ 'millrace_jobs_workers{queue="a"}': '1x30 stale' }],
  StandbyPartial: stays('millrace_standby_partitions_behind'),
}

/** Written samples that also show when an alert must not fire. */
export interface Timeline {
  readonly alert: string
  readonly samples: Samples
  /** By minute, the number of series for which the alert fires. */
  readonly firing: Readonly<Record<number, number>>
}

const byLabel = (name: string, label: string, values: Samples): Samples =>
  Object.fromEntries(Object.entries(values).map(([key, each]) => [`${name}{${label}="${key}"}`, each]))

const BACKUP_AGE = 'millrace_backup_age_seconds'
const FOLLOWERS = byLabel('millrace_standby_lag_seconds', 'instance', {
  current: '7+0.1x15',
  'no backups': '7+60x15',
  restarted: '7 8 Inf+0x13',
  killed: '7 8x14',
  'machine down': '7 8 stale',
})

export const TIMELINES: readonly Timeline[] = [
  {
    alert: 'JobAttemptsFailing',
    samples: {
      ...byLabel('millrace_jobs_retried_total', 'queue', {
        usual: growing(5),
        once: '0x60 1x40',
        burst: '0x60 20x40',
        down: growing(50),
      }),
      ...byLabel('millrace_jobs_completed_total', 'queue', {
        usual: growing(100),
        burst: growing(1_000),
        down: constant(0),
      }),
    },
    firing: { 55: 1, 62: 2, 70: 1 },
  },
  {
    // The first backup comes after 100 minutes.
    alert: 'BackupMissing',
    samples: { [BACKUP_AGE]: 'Inf+0x99 5x100' },
    firing: { 25: 0, 30: 1, 90: 1, 110: 0 },
  },
  {
    // Hourly backups stop, while a broker that was cut off knows only an older one.
    alert: 'BackupOld',
    samples: {
      ...byLabel(BACKUP_AGE, 'instance', { a: '1x240 1+60x240', b: '1+60x480' }),
      millrace_backup_age_limit_seconds: '9000x480',
    },
    firing: { 385: 0, 405: 1 },
  },
  {
    // A rolling change ends after 20 minutes. Another difference lasts, and the controller changes meanwhile.
    alert: 'ConfigDiffers',
    samples: {
      'millrace_config_values{config="rolled",instance="1"}': '2x20 stale',
      'millrace_config_values{config="forgotten",instance="1"}': '2x20 stale',
      'millrace_config_values{config="forgotten",instance="2"}': '_x22 2x50',
    },
    firing: { 25: 0, 35: 1 },
  },
  {
    alert: 'ConfigUnchecked',
    samples: { millrace_config_unchecked_brokers: constant(1) },
    firing: { 25: 0, 35: 1 },
  },
  { alert: 'BackupPartial', samples: { millrace_backup_partitions_behind: constant(2) }, firing: { 30: 1 } },
  { alert: 'StandbyBehind', samples: FOLLOWERS, firing: { 2: 0, 6: 1 } },
  { alert: 'StandbyLagUnknown', samples: FOLLOWERS, firing: { 2: 0, 6: 3 } },
  {
    alert: 'ErasureOverdue',
    samples: { millrace_erasure_oldest_open_seconds: '0+60x1500' },
    firing: { 1440: 0, 1500: 1 },
  },
  {
    alert: 'ErasureFailing',
    samples: byLabel('millrace_erasure_failures_total', 'instance', {
      failing: growing(1),
      recovered: constant(3),
    }),
    firing: { 15: 0, 100: 1 },
  },
  {
    alert: 'EncryptionKeyUnavailable',
    samples: byLabel('millrace_encryption_key_reload_failures', 'instance', {
      failing: growing(1),
      recovered: '1 0x100',
    }),
    firing: { 15: 0, 100: 1 },
  },
  {
    alert: 'EncryptionIncomplete',
    samples: byLabel('millrace_encryption_unencrypted_bytes', 'instance', {
      stuck: '4096x1500',
      finished: '4096x50 0x1450',
    }),
    firing: { 15: 0, 1500: 1 },
  },
  {
    alert: 'ConsumerStalled',
    samples: byLabel('millrace_group_lag_records', 'group', {
      'down for an hour': '0+1x60 0x40',
      'runs every ten minutes': Array(10).fill('0+100x9').join(' '),
      'before a transaction marker': '0x10 1x90',
      'catching up': growing(-10, 5_000),
    }),
    firing: { 20: 0, 25: 1, 35: 1, 60: 1, 62: 0, 100: 0 },
  },
]
