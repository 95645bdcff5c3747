import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import {
  describeFeatureState,
  describeFeatures,
  FEATURE_FINALIZED,
  type FeatureDescription,
} from '../../kafka-client/admin/feature-admin.ts'
import { listTopics } from '../../kafka-client/admin/topic-admin.ts'
import type { TopicMetadata } from '../../kafka-client/topic-metadata.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { addDiscardEntryCommand } from './discard-entry-command.ts'
import { addClusterFeaturesCommand } from './features-command.ts'
import { addClusterFenceCommands } from './fence-commands.ts'
import { addClusterHealthCommand } from './health-command.ts'
import { addClusterLogDirsCommand } from './log-dirs-command.ts'
import { addClusterRebalanceCommand } from './rebalance-command.ts'
import { addReleaseRetentionCommand } from './release-retention-command.ts'

/** Implements `cluster describe`: prints the cluster ID, brokers, feature levels and partition counts. */
async function clusterDescribe(session: CliSession): Promise<void> {
  const { io, json, output, cluster } = session
  const { clusterId, brokers } = await cluster.withRetries({}, () => describeBrokers(cluster))
  const counts = countPartitions(await listTopics(cluster))
  const { topics, partitions, leaderless, underReplicated } = counts
  const features = await describeFeatures(cluster, brokers)
  const levels = Object.fromEntries(features.map(({ feature, level }) => [feature, level]))
  if (json) {
    const list = brokers.map(({ brokerId, fenced, ...rest }) =>
      toSnakeCase({ id: brokerId, online: !fenced, ...rest }),
    )
    return output.json({ cluster_id: clusterId, ...toSnakeCase(counts), features: levels, brokers: list })
  }
  const name = output.bold(clusterId ?? '-')
  const table = output.formatTable(brokers, [
    { title: 'BROKER', numeric: true, value: (broker) => broker.brokerId },
    { title: 'HOST', value: (broker) => broker.host },
    { title: 'PORT', numeric: true, value: (broker) => broker.port },
    { title: 'RACK', value: (broker) => broker.rack },
    { title: 'HOST ID', isHidden: !brokers.some(({ hostId }) => hostId), value: (broker) => broker.hostId },
    {
      title: 'ROLE',
      value: (broker) => (['controller', 'fenced'] as const).filter((role) => broker[role]).join(', '),
    },
  ])
  await io.out(
    `cluster ${name}\ntopics ${topics}, partitions ${partitions}, without a leader ${leaderless}, under-replicated ${underReplicated}\n${formatFeatures(features)}\n\n${table}`,
  )
}

function countPartitions(topics: readonly TopicMetadata[]) {
  const partitions = topics.flatMap((topic) => topic.partitions)
  return {
    topics: topics.length,
    partitions: partitions.length,
    leaderless: partitions.filter(({ leaderId }) => leaderId < 0).length,
    underReplicated: partitions.filter(({ inSync, replicas }) => inSync.length < replicas.length).length,
  }
}

/** Formats all feature levels on one line, followed by one line for each feature that is not finalized. */
function formatFeatures(features: readonly FeatureDescription[]): string {
  if (features.length === 0) return ''
  const pending = features.filter((entry) => describeFeatureState(entry) !== FEATURE_FINALIZED)
  const levels = features.map(({ feature, level }) => `${feature} ${level}`).join(', ')
  return [levels, ...pending.map((entry) => `${entry.feature}: ${describeFeatureState(entry)}`), ''].join(
    '\n',
  )
}

/** Registers the `cluster` command and its subcommands. */
export function addClusterCommands(program: CliCommand): void {
  const cluster = program.command('cluster').description('inspect, rebalance, upgrade and fence the cluster')
  cluster
    .command('describe')
    .alias('info')
    .description('show the cluster ID, brokers, feature levels and partition counts')
    .kafkaAction(clusterDescribe)
    .examples('millrace cluster describe')
  addClusterFeaturesCommand(cluster)
  addClusterFenceCommands(cluster)
  addDiscardEntryCommand(cluster)
  addClusterHealthCommand(cluster)
  addClusterLogDirsCommand(cluster)
  addClusterRebalanceCommand(cluster)
  addReleaseRetentionCommand(cluster)
}
