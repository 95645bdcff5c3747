/** The description of each OpenAPI tag, in the order in which the API reference shows them. */
export const OPENAPI_TAGS: Readonly<Record<string, string>> = {
  Records: 'Write records to topics and read them without a Kafka client.',
  Limits: 'Define rate limits and check requests against them.',
  Counters: 'Increment and query counters, unique counts, top items and quantiles.',
  Schedules: 'Manage cron schedules and their runs, and process runs with workers.',
  Delayed: 'List and cancel delayed records, which wait in a delay topic until they are due.',
  Locks: 'Acquire, renew and release distributed locks with leases and fencing tokens.',
  Webhooks: 'Deliver records from topics to HTTP endpoints, with signatures and retries.',
  Access: 'Manage ACLs, roles, API keys and the cluster key.',
  Backups: 'Take consistent snapshots for backups. The `millrace backup` command uses these operations.',
  Broker: 'Health checks, metrics, profiling and API documentation for one broker.',
}
