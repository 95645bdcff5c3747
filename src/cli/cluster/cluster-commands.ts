import { describeCluster } from '../../sdk/kafka/cluster-admin.ts'
import { describeFeatures, type FeatureDescription } from '../../sdk/kafka/feature-admin.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { renderTable } from '../common/io/table.ts'
import { addClusterFeaturesCommand, describeFeatureState, FEATURE_FINALIZED } from './features-command.ts'
import { addClusterHealthCommand } from './health-command.ts'
import { addClusterLogDirsCommand } from './log-dirs-command.ts'
import { addClusterRebalanceCommand } from './rebalance-command.ts'

/** Implements `cluster describe`: prints the cluster ID, brokers, feature levels and partition counts. */
async function clusterDescribe(session: CliSession): Promise<number> {
  const { io, json } = session
  const cluster = await describeCluster(session.cluster)
  const { clusterId, brokers, topics, partitions, leaderless, underReplicated } = cluster
  const features = await describeFeatures(session.cluster, brokers)
  const levels = Object.fromEntries(features.map(({ feature, level }) => [feature, level]))
  if (json) {
    const list = brokers.map(({ brokerId, ...rest }) => ({ broker: brokerId, ...rest }))
    await io.out(
      `${JSON.stringify({ cluster: clusterId, topics, partitions, leaderless, underReplicated, features: levels, brokers: list })}\n`,
    )
    return EXIT_OK
  }
  const name = io.stdoutColour ? `\x1b[1m${clusterId ?? '-'}\x1b[22m` : (clusterId ?? '-')
  const rows = brokers.map(({ brokerId, host, port, rack, controller, fenced }) => [
    brokerId,
    host,
    port,
    rack ?? '-',
    [controller ? 'controller' : '', fenced ? 'fenced' : ''].filter((role) => role !== '').join(', '),
  ])
  const columns = [
    { title: 'BROKER', numeric: true },
    { title: 'HOST' },
    { title: 'PORT', numeric: true },
    { title: 'RACK' },
    { title: 'ROLE' },
  ]
  await io.out(
    `cluster ${name}\ntopics ${topics}, partitions ${partitions}, without a leader ${leaderless}, under-replicated ${underReplicated}\n${formatFeatures(features)}\n\n${renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour })}`,
  )
  return EXIT_OK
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
  const cluster = program.command('cluster').description('inspect, rebalance and upgrade the cluster')
  cluster
    .command('describe')
    .alias('info')
    .description('show the cluster ID, brokers, feature levels and partition counts')
    .kafkaAction(clusterDescribe)
    .examples('millrace cluster describe')
  addClusterFeaturesCommand(cluster)
  addClusterHealthCommand(cluster)
  addClusterLogDirsCommand(cluster)
  addClusterRebalanceCommand(cluster)
}
