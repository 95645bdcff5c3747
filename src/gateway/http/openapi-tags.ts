import { SERVICE_TAGS } from '../../extensions/service-topics-and-configs.ts'

/** The description of each OpenAPI tag, in the order in which the API reference shows them. */
export const OPENAPI_TAGS: Readonly<Record<string, string>> = {
  Records: 'Write records to topics and read them without a Kafka client.',
  Topics: 'Manage topics, their partitions and their configs.',
  Groups: 'Inspect consumer groups and their lag, and reset their offsets.',
  'Dead letters': 'Inspect records that could not be processed, and redrive them.',
  Cluster: 'Monitor and operate the brokers of the cluster.',
  Links: 'Mirror topics from another cluster, migrate from Kafka, and fail over.',
  Erasure: 'Erase the records with given keys from every copy, and follow the progress.',
  ...Object.fromEntries(SERVICE_TAGS.map(({ name, description }) => [name, description])),
  Access: 'Manage ACLs, roles, API keys and the cluster key.',
  Backups: 'Take consistent snapshots for backups. The `millrace backup` command uses these operations.',
  Broker: 'Health checks, metrics, profiling and API documentation for one broker.',
}
